// A chart of lines over time. Its legend has the newest values, or those at the pointer or the keyboard's cursor.

import { h, redraw } from "./dom.js";
import { clock, plural } from "./format.js";

const HEIGHT = 100;
const TONES = ["note", "second", "third"];

/** The step that the user points at, in all charts. */
let cursor = null;

/**
 * Returns a card with a chart. `lines` are pairs of a name and values, `time` has `end_ms`, `step_ms` and how many nodes
 * each step is `lacking`, `format` words a value, and `scaleFor` is one of the scales below.
 */
export function chart(title, lines, time, format, scaleFor) {
  const last = lines[0][1].length - 1;
  const scale = scaleFor(lines.flatMap(([, values]) => values).filter((value) => value !== null));
  const y = (value) => (HEIGHT - HEIGHT * scale.part(value)).toFixed(1);
  const point = (step) => {
    cursor = step === null ? null : Math.max(0, Math.min(last, step));
    redraw();
  };
  const value = ([name, values], index) =>
    h("div", null, h("dt", null, h(`span.swatch.${TONES[index]}`), name), h("dd", null, format(values[Math.min(cursor ?? last, last)])));
  const drawing = h(
    "svg",
    { viewBox: `0 0 ${last} ${HEIGHT}`, preserveAspectRatio: "none", "aria-hidden": "true" },
    h("path.lacking", { d: time.lacking.map((nodes, step) => (nodes > 0 ? band(step, last) : "")).join("") }),
    h("path.grid", { d: [HEIGHT, ...scale.marks.map(y)].map((height) => `M0 ${height}H${last}`).join("") }),
    lines.map(([, values], index) => paths(values, y, TONES[index], index === 0)).reverse(),
    cursor !== null && h("path.cursor", { d: `M${cursor} 0V${HEIGHT}` }),
  );
  const labels = scale.marks.map((mark) => h("span", { style: { top: `${y(mark)}%` } }, format(mark)));
  const timeOf = (step) => clock(time.end_ms - (last - step) * time.step_ms);
  const lacking = time.lacking[Math.min(cursor ?? last, last)];
  const remarks = [lacking > 0 && `without ${plural(lacking, "node")}`, cursor !== null && timeOf(cursor)];
  return h(
    "figure.card.stack.chart",
    { "data-key": title },
    h("figcaption.spread", null, h("h2", null, title), h("span.muted.small", null, remarks.filter(Boolean).join(" · "))),
    h("dl.legend", null, lines.map(value)),
    h("div.plot", controls(title, last, point), drawing, labels),
    h("div.spread.muted.small", null, h("span", null, `${Math.round((last * time.step_ms) / 60000)} min ago`), h("span", null, "now")),
  );
}

/** Returns the rectangle around a step. */
const band = (step, last) => `M${Math.max(0, step - 0.5)} 0H${Math.min(last, step + 0.5)}V${HEIGHT}H${Math.max(0, step - 0.5)}z`;

function controls(title, last, point) {
  return {
    tabindex: 0,
    role: "group",
    "aria-label": `${title}. The arrow keys move through time.`,
    onpointermove(event) {
      const box = event.currentTarget.getBoundingClientRect();
      const step = Math.round(((event.clientX - box.left) / box.width) * last);
      if (step !== cursor) point(step);
    },
    onpointerleave: () => point(null),
    onblur: () => point(null),
    onkeydown(event) {
      const move = { ArrowLeft: -1, ArrowRight: 1, Home: -last, End: last }[event.key];
      if (!move || event.altKey) return;
      event.preventDefault();
      point((cursor ?? last) + move);
    },
  };
}

/** Returns the line of values, and the area below it if wanted. Both have gaps where values are missing. */
function paths(values, y, tone, hasArea) {
  const runs = [];
  values.forEach((value, step) => {
    if (value === null) return;
    if (values[step - 1] == null) runs.push([]);
    runs.at(-1).push([step, y(value)]);
  });
  const area = (run) => `M${run[0][0]},${HEIGHT} ${run.join(" ")} ${run.at(-1)[0]},${HEIGHT}z`;
  const line = (run) => `M${run.join(" ")}h0`;
  return [hasArea && h(`path.area.${tone}`, { d: runs.map(area).join("") }), h(`path.${tone}`, { d: runs.map(line).join("") })];
}

/** Returns a scale from zero to a round number. `base` is 1024 for bytes. */
export const linear = (base) => (values) => {
  const most = Math.max(1, ...values);
  const unit = base ** Math.floor(Math.log(most) / Math.log(base));
  const power = unit * 10 ** Math.floor(Math.log10(most / unit));
  const top = power * [2, 3, 4, 6, 8, 10, 12].find((factor) => factor * power >= most * 1.05);
  return { marks: [top / 2, top], part: (value) => value / top };
};

/** A scale of powers of ten, for lines that lie far apart. */
export function logarithmic(values) {
  const low = Math.floor(Math.log10(Math.max(0.1, Math.min(1, ...values))));
  const half = Math.max(1, Math.ceil((Math.log10(Math.max(1, ...values)) - low) / 2));
  return { marks: [10 ** (low + half), 10 ** (low + 2 * half)], part: (value) => Math.max(0, Math.log10(value) - low) / (2 * half) };
}
