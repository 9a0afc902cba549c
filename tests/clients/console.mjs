// Drives the console in headless Chromium: console.mjs node PORT..., with the ports of three primaries and then of their
// replicas. The environment has the address of the first node's console in CONSOLE, and the browser's path in CHROMIUM.
//
// The page is loaded once, and again for a login. All that it shows later, it has learned by itself.

import { check, checkEqual, finish, load, until, waitFor } from "./checks.mjs";
import { connectAll } from "./connections.mjs";

const { chromium } = load("playwright-core");

/** Names of keys, each with the text that stands for it. The tag puts them into slot 3300, which the first node has. */
const KEYS = new Map([
  [Buffer.from("{b}<img src=x onerror=alert(1)>"), "{b}<img src=x onerror=alert(1)>"],
  [Buffer.from(`{b}"'</code><script>alert(2)</script>&amp;`), `{b}"'</code><script>alert(2)</script>&amp;`],
  [Buffer.from("{b}two\r\nlines\xff\x00", "latin1"), String.raw`{b}two\r\nlines\xff\x00`],
]);
/** A value, and the text that stands for it. */
const VALUE = [Buffer.from("</code><img src=x onerror=alert(4)>\xff\x00", "latin1"), String.raw`</code><img src=x onerror=alert(4)>\xff\x00`];
/** A document that is shown as it is, with its backslashes and joiners. */
const DOCUMENT = JSON.stringify({ quote: 'say "hi"\n C:\\x64', text: "👩\u200d👧 می\u200cخواهم" });
const CLIENT = `"'><img/src=x/onerror=alert(3)>`;

const nodes = connectAll();
const addresses = nodes.map((node) => `127.0.0.1:${node.options.port}`);
const ids = await Promise.all(nodes.map((node) => node.cluster("MYID")));

const args = ["--disable-gpu", "--disable-quic"];
const browser = await waitFor("the browser", chromium.launch({ executablePath: process.env.CHROMIUM, args }));
const page = await browser.newPage({ viewport: { width: 1200, height: 800 }, httpCredentials: { username: "reader", password: "secret" } });
page.on("pageerror", (error) => check(false, `the page throws ${error}`));
page.on("dialog", (dialog) => check(false, `a name runs as a script: ${dialog.message()}`));
page.on("console", (message) => /Content.Security/.test(message.text()) && check(false, message.text()));
page.on("request", (request) => request.url().startsWith(process.env.CONSOLE) || check(false, `a request to ${request.url()}`));

/** Waits until an element has this text. */
async function sees(selector, text) {
  await until(`${selector} with ${text}`, async () => (await page.locator(selector).allTextContents()).some((one) => one.includes(text)));
  check(true, text);
}

async function open(view) {
  await page.getByRole("navigation").getByRole("link", { name: view }).press("Enter");
  await sees("nav [aria-current]", view);
}

async function namesStayText() {
  await nodes[0].client("SETNAME", CLIENT);
  // The page has the latest 20 slow commands of all nodes. On a busy machine, those of other nodes would push ours out.
  for (const node of nodes) await node.pipeline().config("SET", "slowlog-log-slower-than", -1).slowlog("RESET").exec();
  await nodes[0].config("SET", "slowlog-log-slower-than", 0, "hotkeys-sampling-percentage", 100);
  for (const key of KEYS.keys()) await nodes[0].set(key, "x".repeat(5000));
  await nodes[0].config("SET", "slowlog-log-slower-than", -1);
  const use = setInterval(() => [...KEYS.keys()].forEach((key) => nodes[0].strlen(key)), 100);
  await open("Keys");
  for (const list of ["Hot keys", "Big keys"]) {
    for (const text of KEYS.values()) await sees(`[data-key="${list}"] code`, text);
  }
  clearInterval(use);
  await sees('[data-key="Slow commands"]', "Log in to see the arguments");
  checkEqual(await page.locator('[data-key="Slow commands"] code', { hasText: "{b}" }).count(), 0, "arguments without a login");
  checkEqual(await page.locator("main img, main script").count(), 0, "elements from names of keys");
  await open("Clients");
  await sees("main code", CLIENT);
  checkEqual(await page.locator("main img").count(), 0, "elements from the name of a client");
}

async function valuesStayText() {
  const [value, text] = VALUE;
  const names = ["string", "list", "set", "zset", "hash", "stream"].map((type) => `{b}of ${type}`);
  const fill = nodes[0].multi().set(names[0], value).rpush(names[1], value).sadd(names[2], value);
  await fill.zadd(names[3], 1, value).hset(names[4], value, value).xadd(names[5], "*", value, value).exec();
  for (const node of nodes) await node.acl("SETUSER", "reader", "on", ">secret", "~*", "&*", "+@all");
  const choose = (name) => page.locator("button.key", { hasText: name }).click();
  await open("Browse");
  await page.getByRole("textbox", { name: "Pattern" }).fill("{b}*");
  await page.keyboard.press("Enter");
  await sees('[data-key="Keys"]', "9 keys · complete");
  await choose(names[0]);
  await sees(".value", "only after a login");
  await page.getByRole("link", { name: "Log in" }).click();
  await page.waitForURL(/login#browse/);
  for (const name of names) {
    await choose(name);
    await sees(`.value:has(h2:has-text("${name}")) code`, text);
    checkEqual(await page.locator("main img, main script").count(), 0, `elements from ${name}`);
  }
  for (const name of KEYS.values()) {
    await choose(name);
    await sees(".value h2", name);
    await sees(".value .text", "xxx");
  }
  for (const [time, value] of [[1.6e12, 1234567400], [1.65e12, 1234567300], [1.7e12, 1234567499]]) await nodes[0].call("TS.ADD", "{b}series", time, value);
  await nodes[0].call("JSON.SET", "{b}settings", "$", DOCUMENT);
  await page.getByRole("textbox", { name: "Pattern" }).fill("{b}se*");
  await page.keyboard.press("Enter");
  await choose("{b}series");
  await sees(".value figure", "2020");
  checkEqual(await page.locator(".value .plot span").allTextContents(), ["1234567300", "1234567499"], "the axis of the plot");
  checkEqual((await page.locator(".value path.note").getAttribute("d")).split(" ").length, 3, "the points of the plot");
  await choose("{b}settings");
  await sees(".value .text", DOCUMENT);
}

/** The user has logged in by now. */
async function bigKeysAreLinks() {
  for (const name of KEYS.values()) {
    await open("Keys");
    await page.locator('[data-key="Big keys"] a', { hasText: name }).click();
    await sees(".value h2", name);
    await sees(".value .text", "xxx");
    await sees('[data-key="Keys"]', "1 key · complete");
  }
}

/** The user has logged in by now. */
async function argumentsStayText() {
  await open("Keys");
  for (const text of KEYS.values()) await sees('[data-key="Slow commands"] code', text);
  checkEqual(await page.locator("main img, main script").count(), 0, "elements from arguments");
  await sees('[data-key="Slow commands"] code', "default");
  checkEqual((await nodes[0].slowlog("GET", 1))[0].length, 6, "the elements of an entry for ioredis");
}

async function reshardingIsShown() {
  await open("Slots");
  await page.getByRole("group", { name: "Map of the slots" }).press("ArrowRight");
  await sees(".readout", `Slot 0 · shard 1, ${addresses[0]}`);
  const colour = () => page.evaluate(() => [...document.querySelector("canvas").getContext("2d").getImageData(0, 0, 1, 1).data].join());
  const before = await colour();
  for (const slot of [0, 1, 2]) {
    await nodes[1].cluster("SETSLOT", slot, "IMPORTING", ids[0]);
    await nodes[0].cluster("SETSLOT", slot, "MIGRATING", ids[1]);
  }
  await sees(".readout", "being moved");
  for (const slot of [0, 1, 2]) for (const node of [nodes[1], nodes[0]]) await node.cluster("SETSLOT", slot, "NODE", ids[1]);
  await sees(".readout", `Slot 0 · shard 2, ${addresses[1]}`);
  check((await colour()) !== before, "the slot has another colour");
  checkEqual(await page.evaluate(() => document.activeElement.className), "map", "the focus after several refreshes");
  await open("Timeline");
  await sees(".events li", `3 slots moved from ${addresses[0]} to ${addresses[1]}`);
}

async function kill(number) {
  const pid = Number((await nodes[number].info("server")).match(/process_id:(\d+)/)[1]);
  nodes[number].disconnect();
  process.kill(pid, "SIGKILL");
}

async function failoverIsShown() {
  await open("Overview");
  await sees('.shard[data-key="3"] tr', `${addresses[5]}replica`);
  await kill(2);
  await sees('.shard[data-key="3"] tr', `${addresses[5]}primary`);
  await sees('.shard[data-key="others"] tr', `${addresses[2]}failed`);
  await sees(".events li", `${addresses[5]} took over from ${addresses[2]}`);
  await sees('[data-key="A shard has no working replica"] li', addresses[5]);
}

/** Only the first node is left of the three primaries. */
async function outageIsShown() {
  await open("Overview");
  await Promise.all([kill(1), kill(5)]);
  await sees("#verdict", "Cluster down");
  await sees("#outage", "no majority");
  await sees(".facts", "Slots served0");
  await sees(".facts", "without 2 of 3 shards");
  await sees('[data-key="Memory"] figcaption', "without 3 nodes");
}

await page.goto(process.env.CONSOLE);
await sees("#verdict", "Healthy");
await sees(".facts", "6 of 6");
await namesStayText();
await valuesStayText();
await argumentsStayText();
await bigKeysAreLinks();
await reshardingIsShown();
await failoverIsShown();
await open("Nodes");
await sees(".cores", "Core 0");
await sees('[data-key="Memory"] dd', "iB");
await outageIsShown();
await kill(0);
await sees("#outage", "The node does not answer");
await sees(".facts", "Slots servedunknown");
await browser.close();
finish();
