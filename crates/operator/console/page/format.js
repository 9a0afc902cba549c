// Numbers and times, for people. A missing value is a dash.

const NONE = "–";

function scaled(value, base, units) {
  if (value == null) return NONE;
  let unit = 0;
  for (; value >= 999.5 && unit < units.length - 1; unit++) value /= base;
  return `${Number(value.toPrecision(value < 10 ? 2 : 3))}${units[unit]}`;
}

export const count = (value) => scaled(value, 1000, ["", "k", "M", "G"]);
export const bytes = (value) => scaled(value, 1024, [" B", " KiB", " MiB", " GiB", " TiB"]);
export const micros = (value) => scaled(value, 1000, [" µs", " ms", " s"]);
export const whole = (value) => value?.toLocaleString("en") ?? NONE;
export const percent = (part) => (part == null ? NONE : `${(100 * part).toFixed(1)} %`);
export const plural = (value, noun) => `${whole(value)} ${value === 1 ? noun : `${noun.replace(/(?<=r)y$/, "ie")}s`}`;

/** Returns a number of seconds in its largest unit. */
export function duration(seconds) {
  const [size, unit] = [[86400, "d"], [3600, "h"], [60, "min"]].find(([size]) => seconds >= 2 * size) ?? [1, "s"];
  return `${Math.floor(seconds / size)} ${unit}`;
}

/** Returns the local time of unix milliseconds, with the date unless that is today. */
export function clock(ms) {
  const date = new Date(ms);
  const isToday = date.toDateString() === new Date().toDateString();
  const day = isToday ? "" : `${date.toLocaleDateString("en", { year: "numeric", month: "short", day: "numeric" })}, `;
  return day + date.toLocaleTimeString("en-GB");
}

/** Returns the first items of a list, and how many more there are. */
export function some(items, most) {
  return items.slice(0, most).join(", ") + (items.length > most ? ` and ${items.length - most} more` : "");
}
