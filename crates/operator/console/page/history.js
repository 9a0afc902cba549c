// The charts of the last quarter of an hour.

import { chart, linear, logarithmic } from "./chart.js";
import { h } from "./dom.js";
import { bytes, count, micros, some } from "./format.js";
import { hint } from "./parts.js";

/** Young nodes have a short history. The charts show the shortest of these times that has all of it. */
const MINUTES = [2, 5, 10, 15];

/** Returns the charts of operations, memory and latency. */
export function charts(series) {
  const all = series.memory_of_primaries.map((value, step) => value ?? series.memory_of_replicas[step]);
  const first = all.findIndex((value) => value !== null);
  const steps = MINUTES.map((minutes) => (minutes * 60000) / series.step_ms).find((steps) => first < 0 || steps >= all.length - first);
  const line = (name, key) => [name, series[key].slice(-steps)];
  const time = { ...series, lacking: series.lacking.slice(-steps) };
  const byRole = (figure) => {
    const lines = ["primaries", "replicas"].map((role) => line(role, `${figure}_of_${role}`));
    const known = lines.filter(([, values]) => values.some((value) => value !== null));
    return known.length > 0 ? known : lines.slice(0, 1);
  };
  const latency = [line("p50", "p50_us"), line("p99", "p99_us"), line("p99.9", "p999_us")];
  return [
    h(
      "div.columns",
      { "data-key": "charts" },
      chart("Operations per second", byRole("ops"), time, count, linear(1000)),
      chart("Memory", byRole("memory"), time, bytes, linear(1024)),
      chart("Latency of commands", latency, time, micros, logarithmic),
    ),
    series.lacking_nodes.length > 0 && hint(`Where a chart is shaded, it lacks figures of ${some(series.lacking_nodes, 3)}. A step at the edge of the shade may not be real.`),
    series.without_history.length > 0 &&
      hint(`${some(series.without_history, 3)}: in the charts only while a console is open. Only Ringslot nodes with admin-port keep a history.`),
  ];
}
