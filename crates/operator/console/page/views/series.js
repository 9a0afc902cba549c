// The latest samples of a time series, as a plot and as a table.

import { h } from "../dom.js";
import { clock, plural, whole } from "../format.js";
import { hint, table } from "../parts.js";

const SIZE = 100;
/** The latest time that a date can show. */
const LAST_DATE_MS = 8.64e15;

const timeOf = ({ time }) => (Number(time) <= LAST_DATE_MS ? clock(Number(time)) : time);

/** `text` has a line for each sample, with its time and its value. The latest comes first. */
export function series(key, text) {
  const samples = text.split("\n").filter(Boolean).map((line) => line.split(" ")).map(([time, value]) => ({ time, value: Number(value) }));
  const numbers = samples.filter(({ value }) => Number.isFinite(value)).reverse();
  return [
    samples.length < key.length && hint(`The latest ${whole(samples.length)} of ${plural(key.length, "sample")} are shown.`),
    numbers.length > 1 && plot(numbers),
    table(samples, "The series has no samples.", [
      ["Time", "muted", timeOf],
      ["Timestamp", "name", ({ time }) => h("code", null, time)],
      ["Value", "number", ({ value }) => String(value)],
    ]),
  ];
}

function plot(samples) {
  const values = samples.map(({ value }) => value);
  const [first, last, low, high] = [samples[0], samples.at(-1), Math.min(...values), Math.max(...values)];
  const x = (time) => (SIZE * (time - first.time)) / (last.time - first.time || 1);
  const y = (value) => (high === low ? SIZE / 2 : SIZE * (0.95 - 0.85 * ((value / 2 - low / 2) / (high / 2 - low / 2))));
  const marks = [...new Set([low, high])];
  const drawing = h(
    "svg",
    { viewBox: `0 0 ${SIZE} ${SIZE}`, preserveAspectRatio: "none", "aria-hidden": "true" },
    h("path.grid", { d: marks.map((mark) => `M0 ${y(mark).toFixed(2)}H${SIZE}`).join("") }),
    h("path.note", { d: `M${samples.map(({ time, value }) => `${x(time).toFixed(2)},${y(value).toFixed(2)}`).join(" ")}` }),
  );
  const labels = marks.map((mark) => h("span", { style: { top: `${y(mark)}%` } }, String(mark)));
  return h(
    "figure.stack.chart",
    { "aria-label": `Values from ${low} to ${high}` },
    h("div.plot", null, drawing, labels),
    h("div.spread.muted.small", null, h("span", null, timeOf(first)), h("span", null, timeOf(last))),
  );
}
