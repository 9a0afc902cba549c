// Asks the search of the manual's site everyday questions, in headless Chromium: site.mjs FOLDER.
// The environment has the browser's path in CHROMIUM.

import { resolve } from "node:path";
import { pathToFileURL } from "node:url";
import { check, finish, load, waitFor } from "./checks.mjs";

const { chromium } = load("playwright-core");

const RESULTS = 3;
/** Each question, with the pages of docs/manual that answer it. One of them must be among the first results. */
const QUESTIONS = [
  ["How do I back up the cluster?", "persistence"],
  ["restore from backup", "persistence"],
  ["How do I add a node?", "scaling"],
  ["remove a node from the cluster", "scaling"],
  ["How do I upgrade without downtime?", "upgrading"],
  ["rotate TLS certificate", "rotating"],
  ["create a user with a password", "security"],
  ["set maxmemory", "memory"],
  ["why are keys evicted", "memory"],
  ["turn on compression", "memory"],
  ["Prometheus metrics and alerts", "monitoring"],
  ["readiness probe", "monitoring"],
  ["install the Helm chart", "kubernetes"],
  ["migrate from ElastiCache", "migrating"],
  ["manual failover", "failover"],
  ["CLUSTERDOWN error", "recovering"],
  ["enable AOF", "persistence"],
  ["disk is full", "recovering"],
  ["how many cores", "memory"],
  ["run in Docker", "start"],
];

const browser = await waitFor("the browser", chromium.launch({ executablePath: process.env.CHROMIUM, args: ["--disable-gpu"] }));
const page = await browser.newPage();
page.on("pageerror", (error) => check(false, `the page throws ${error}`));
page.on("request", (request) => request.url().startsWith("file:") || check(false, `a request to ${request.url()}`));
await page.goto(pathToFileURL(resolve(process.argv[2], "index.html")).href);
await page.getByRole("button", { name: "Toggle Searchbar" }).click();

for (const [question, ...answers] of QUESTIONS) {
  await page.getByRole("searchbox").fill(question);
  await page.keyboard.press("End");
  await waitFor(`the results for ${question}`, page.getByText(`for '${question}'`).waitFor({ timeout: 0 }));
  const links = await page.locator("#mdbook-searchresults a").evaluateAll((all) => all.map((link) => link.pathname));
  const first = links.slice(0, RESULTS).map((path) => path.split("/").slice(-2).join("/"));
  check(answers.some((answer) => first.includes(`manual/${answer}.html`)), `"${question}" finds ${first.join(", ")}`);
}
await browser.close();
finish();
