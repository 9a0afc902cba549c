// Shows the view that the address names, such as #slots/load, and the state of the cluster above it.
//
// A view is a module. `needs(choice)` returns the paths that it needs beside the nodes, and `show(cluster, choice,
// ...results)` returns its content. `choice` is what stands behind the slash.

import { h, render } from "./dom.js";
import { Feed } from "./feed.js";
import { clock, plural } from "./format.js";
import { status } from "./parts.js";
import { group } from "./shards.js";
import * as browse from "./views/browser.js";
import * as clients from "./views/clients.js";
import * as keys from "./views/keys.js";
import * as nodes from "./views/nodes.js";
import * as overview from "./views/overview.js";
import * as slots from "./views/slots.js";
import * as timeline from "./views/timeline.js";

const VIEWS = new Map(Object.entries({ overview, slots, nodes, keys, browse, clients, timeline }));

const [main, nav, verdict, outage, pause] = ["main", "nav", "#verdict", "#outage", "#pause"].map((name) => document.querySelector(name));
const feed = new Feed(drawSoon);
let isDue = false;

function drawSoon() {
  if (!isDue) requestAnimationFrame(draw);
  isDue = true;
}

function route() {
  const [name, choice = ""] = location.hash.slice(1).split("/");
  try {
    return VIEWS.has(name) ? [name, decodeURIComponent(choice)] : ["overview", ""];
  } catch {
    return [name, ""];
  }
}

function draw() {
  isDue = false;
  const [name, choice] = route();
  const view = VIEWS.get(name);
  const [{ data, at, error }, ...results] = feed.follow(["nodes", ...view.needs(choice)]);
  const names = [...VIEWS.keys()].filter((other) => other !== "slots" || data?.is_cluster !== false);
  const link = (other) => h("a", { href: `#${other}`, "data-key": other, "aria-current": other === name && "page" }, VIEWS.get(other).TITLE);
  render(nav, names.map(link));
  render(pause, feed.isPaused ? "Resume" : "Pause");
  const isDown = !error && data?.service?.state === "down";
  render(verdict, error ? status("critical", "No figures") : data && judge(data));
  render(outage, error ? silence(error, data && at) : isDown && h("a", { href: "#overview" }, h("strong", null, `${data.findings[0].title}.`)));
  outage.classList.toggle("down", isDown);
  main.classList.toggle("stale", Boolean(error));
  if (!data) return;
  document.title = `${error ? "No figures · " : isDown ? "Down · " : ""}${view.TITLE} · ${data.nodes.find((node) => node.is_myself)?.address} · Ringslot`;
  // While the node is silent, the line above says so for all parts of the view.
  render(main, view.show({ ...data, ...group(data), isStale: Boolean(error) }, choice, ...results.map((result) => (error && result.data ? { data: result.data } : result))));
}

function silence(error, at) {
  return [h("strong", null, error), at && ` The page shows the state of ${clock(at)}, and keeps trying. The console of another node may know more.`];
}

function judge({ findings, service }) {
  const problems = findings.filter((finding) => finding.severity !== "note");
  if (feed.isPaused) return status("plain", "Paused");
  if (service && service.state !== "up") return status("critical", service.state === "down" ? "Cluster down" : "Partly down");
  return problems.length === 0 ? status("good", "Healthy") : status(problems[0].severity, plural(problems.length, "problem"));
}

pause.onclick = () => {
  feed.isPaused = !feed.isPaused;
  feed.renew();
  drawSoon();
};
addEventListener("hashchange", drawSoon);
addEventListener("redraw", drawSoon);
matchMedia("(prefers-color-scheme: dark)").addEventListener("change", drawSoon);
draw();
