// The charts of the last quarter of an hour.

import { chart } from "./chart.js";
import { h } from "./dom.js";
import { bytes, count, micros, some } from "./format.js";
import { hint } from "./parts.js";

/** Returns the charts of operations, memory and latency. */
export function charts(series) {
  const byRole = (figure) => {
    const lines = ["primaries", "replicas"].map((role) => [role, series[`${figure}_of_${role}`]]);
    const known = lines.filter(([, values]) => values.some((value) => value !== null));
    return known.length > 0 ? known : lines;
  };
  const latency = [["p50", series.p50_us], ["p99", series.p99_us], ["p99.9", series.p999_us]];
  return [
    h(
      "div.columns",
      { "data-key": "charts" },
      chart("Operations per second", byRole("ops"), series, count),
      chart("Memory", byRole("memory"), series, bytes, 1024),
      chart("Latency of commands", latency, series, micros),
    ),
    series.without_history.length > 0 &&
      hint(`${some(series.without_history, 3)}: in the charts only while a console is open. Only Ringslot nodes with admin-port keep a history.`),
  ];
}
