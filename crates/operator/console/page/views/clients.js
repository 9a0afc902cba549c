// The clients of one node.

import { h } from "../dom.js";
import { bytes, duration, plural, whole } from "../format.js";
import { card, hint, lack, loaded, nodeChoice, sum, table } from "../parts.js";

export const TITLE = "Clients";
export const needs = (id) => [id ? `clients?node=${encodeURIComponent(id)}` : "clients"];

export function show({ nodes, is_cluster }, id, result) {
  const chosen = id || nodes.find((node) => node.is_myself)?.id;
  const total = sum(nodes.map((node) => node.figures?.clients));
  return [
    h("div.spread", null, nodeChoice("clients", nodes, chosen), hint(`${plural(total, "client")} ${lack(nodes, "node") || (is_cluster ? "on all nodes" : "on this node")}`)),
    loaded(result, lists),
  ];
}

function lists({ count, group_count, groups, largest }) {
  const part = (rows, all, noun) => (rows.length < all ? `${rows.length} of ` : "") + plural(all, noun);
  const text = (value) => h("code", null, value);
  const empty = "The node has no clients.";
  const groupColumns = [
    ["Host", "", (group) => group.host],
    ["User", "name", (group) => text(group.user)],
    ["Library", "long.optional", (group) => text(group.library)],
    ["Clients", "number", (group) => whole(group.count)],
    ["Memory", "number", (group) => bytes(group.memory)],
  ];
  const clientColumns = [
    ["Address", "", (client) => client.address],
    ["Name", "long", (client) => text(client.name)],
    ["User", "optional.name", (client) => text(client.user)],
    ["Last command", "optional", (client) => text(client.command)],
    ["Flags", "optional.muted", (client) => client.flags],
    ["Age", "optional.number", (client) => duration(client.age_s)],
    ["Idle", "optional.number", (client) => duration(client.idle_s)],
    ["Memory", "number", (client) => bytes(client.memory)],
  ];
  return [
    card("Where clients come from", part(groups, group_count, "group"), table(groups, empty, groupColumns)),
    card("Clients by memory", part(largest, count, "client"), table(largest, empty, clientColumns)),
  ];
}
