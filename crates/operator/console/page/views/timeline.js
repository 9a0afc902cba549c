// The timeline of failures, failovers and moves.

import { h } from "../dom.js";
import { clock, duration } from "../format.js";
import { card, loaded, status } from "../parts.js";

const TONES = { failure: "critical", recovery: "good", failover: "warning", move: "note", change: "plain" };

export const TITLE = "Timeline";
export const needs = () => ["timeline"];

export function show({ nodes }, _, result) {
  const witness = nodes.find((node) => node.is_myself)?.address;
  return loaded(result, (events) => card("Timeline", `as ${witness} has seen it`, eventList(events)));
}

/** Returns the list of some events. */
export function eventList(events) {
  const item = ({ began_ms, ended_ms, kind, text }) => {
    const took = ended_ms > began_ms && h("span.muted", null, ` in ${duration(Math.ceil((ended_ms - began_ms) / 1000))}`);
    return h("li", null, h("time.muted", null, clock(ended_ms)), status(TONES[kind], kind), h("span", null, text, took));
  };
  return h("ol.events", null, events.map(item));
}
