// A chart of lines over time. Its legend has the newest values, or those at the pointer or the keyboard's cursor.

import { h, redraw } from "./dom.js";
import { clock } from "./format.js";

const HEIGHT = 100;
const TONES = ["note", "second", "third"];

/** The step that the user points at, in all charts. */
let cursor = null;

/**
 * Returns a card with a chart. `lines` are pairs of a name and values, `time` has `end_ms` and `step_ms`, and `format`
 * words a value. `base` is 1024 for bytes.
 */
export function chart(title, lines, time, format, base = 1000) {
  const last = lines[0][1].length - 1;
  const shown = lines.filter(([, values], index) => index === 0 || values.some((value) => value !== null));
  const top = roundUp(Math.max(1, ...shown.flatMap(([, values]) => values)), base);
  const point = (step) => {
    cursor = step === null ? null : Math.max(0, Math.min(last, step));
    redraw();
  };
  const value = ([name, values], index) =>
    h("div", null, h("dt", null, h(`span.swatch.${TONES[index]}`), name), h("dd", null, format(values[cursor ?? last])));
  const drawing = h(
    "svg",
    { viewBox: `0 0 ${last} ${HEIGHT}`, preserveAspectRatio: "none", "aria-hidden": "true" },
    h("path.grid", { d: [0, HEIGHT / 2, HEIGHT].map((y) => `M0 ${y}H${last}`).join("") }),
    shown.map(([, values], index) => paths(values, top, TONES[index])).reverse(),
    cursor !== null && h("path.cursor", { d: `M${cursor} 0V${HEIGHT}` }),
  );
  const labels = [1, 0.5].map((part) => h("span", { style: { top: `${100 - 100 * part}%` } }, format(top * part)));
  const timeOf = (step) => clock(time.end_ms - (last - step) * time.step_ms);
  return h(
    "figure.card.stack.chart",
    { "data-key": title },
    h("figcaption.spread", null, h("h2", null, title), h("span.muted.small", null, cursor === null ? "" : timeOf(cursor))),
    h("dl.legend", null, shown.map(value)),
    h("div.plot", controls(title, last, point), drawing, labels),
    h("div.spread.muted.small", null, h("span", null, `${Math.round((last * time.step_ms) / 60000)} min ago`), h("span", null, "now")),
  );
}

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

/** Returns the area and the line of values. Both have gaps where values are missing. */
function paths(values, top, tone) {
  const runs = [];
  values.forEach((value, step) => {
    if (value === null) return;
    if (values[step - 1] == null) runs.push([]);
    runs.at(-1).push([step, (HEIGHT - (HEIGHT * value) / top).toFixed(1)]);
  });
  const area = (run) => `M${run[0][0]},${HEIGHT} ${run.join(" ")} ${run.at(-1)[0]},${HEIGHT}z`;
  const line = (run) => `M${run.join(" ")}h0`;
  return [h(`path.area.${tone}`, { d: runs.map(area).join("") }), h(`path.${tone}`, { d: runs.map(line).join("") })];
}

/** Returns a round number above a value. */
function roundUp(value, base) {
  const unit = base ** Math.floor(Math.log(value) / Math.log(base));
  const power = unit * 10 ** Math.floor(Math.log10(value / unit));
  return power * [2, 3, 4, 6, 8, 10, 12].find((factor) => factor * power >= value * 1.05);
}
