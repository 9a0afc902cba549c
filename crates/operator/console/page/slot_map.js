// The map of all slots: a cell for each, row by row. The pointer or the arrow keys choose one.

import { h, redraw } from "./dom.js";
import { SLOTS } from "./shards.js";

const SHADES = 64;
/** The map has bands of so many slots, each with the number of its first one. */
const BAND = 2048;
const narrow = matchMedia("(max-width: 860px)");
narrow.addEventListener("change", redraw);

/** The slot that the user points at. */
let cursor = null;

/** Returns the value of a colour of the theme. */
export function themeColour(name) {
  return getComputedStyle(document.documentElement).getPropertyValue(`--${name}`).trim();
}

/** Returns a function that gives the colour for a value up to `most`. A square root keeps small values visible. */
export function heat(most) {
  const channels = (name) => themeColour(name).match(/\w\w/g).map((digits) => parseInt(digits, 16));
  const stops = ["heat-low", "heat-middle", "heat-high"].map(channels);
  const shades = Array.from({ length: SHADES }, (_, shade) => {
    const at = (2 * shade) / (SHADES - 1);
    const from = Math.min(Math.floor(at), 1);
    return `rgb(${stops[from].map((value, channel) => Math.round(value + (stops[from + 1][channel] - value) * (at - from)))})`;
  });
  return (value) => (value > 0 ? shades[Math.round(Math.sqrt(value / most) * (SHADES - 1))] : null);
}

/** Returns the map. `colourOf` gives the colour of a slot or null, and `describe` a sentence about it. */
export function slotMap(colourOf, describe) {
  const columns = narrow.matches ? 128 : 256;
  const rows = SLOTS / columns;
  const point = (slot) => {
    if (slot === cursor || slot < 0 || slot >= SLOTS) return;
    cursor = slot;
    redraw();
  };
  const onpointermove = (event) => {
    const box = event.currentTarget.getBoundingClientRect();
    const cell = (part, cells) => Math.max(0, Math.min(cells - 1, Math.floor(part * cells)));
    point(cell((event.clientY - box.top) / box.height, rows) * columns + cell((event.clientX - box.left) / box.width, columns));
  };
  const onkeydown = (event) => {
    const move = { ArrowLeft: -1, ArrowRight: 1, ArrowUp: -columns, ArrowDown: columns }[event.key];
    if (!move || event.altKey) return;
    event.preventDefault();
    point(cursor === null ? 0 : cursor + move);
  };
  const [width, height] = [100 / columns, 100 / rows];
  const place = { left: (cursor % columns) * width, top: Math.floor(cursor / columns) * height, width, height };
  return [
    h(
      "div.map",
      { tabindex: 0, role: "group", "aria-label": "Map of the slots", onpointermove, onpointerdown: onpointermove, onkeydown },
      h("canvas", { width: columns, height: rows, update: (canvas) => paint(canvas, colourOf) }),
      h("ol.bands.muted", { "aria-hidden": "true" }, Array.from({ length: SLOTS / BAND }, (_, band) => h("li", null, band * BAND))),
      cursor !== null && h("span", { style: Object.fromEntries(Object.entries(place).map(([side, part]) => [side, `${part}%`])) }),
    ),
    h(
      "p.readout",
      { "aria-live": "polite" },
      cursor === null ? h("span.muted", null, `Each row has ${columns} slots. Point at one, or use the arrow keys.`) : describe(cursor),
    ),
  ];
}

function paint(canvas, colourOf) {
  const context = canvas.getContext("2d");
  const empty = themeColour("track");
  for (let slot = 0, end = 1; slot < SLOTS; slot = end++) {
    const colour = colourOf(slot);
    while (end % canvas.width !== 0 && colourOf(end) === colour) end++;
    context.fillStyle = colour ?? empty;
    context.fillRect(slot % canvas.width, Math.floor(slot / canvas.width), end - slot, 1);
  }
}
