// The statistics of a web site in little memory: new visitors, popular pages and response times.
//
// Each figure is a sketch under its own key, so the figures spread over the cluster. All of them are estimates.
//
// - About one new visitor in a thousand is taken for a known one. A known visitor is not taken for a new one.
// - A command that is sent twice counts its view twice, and takes a new visitor for a known one.
// - A failover can lose the last views. Do not use these figures for billing.
// - ioredis does not know the keys of these commands, so it often asks a wrong node first, which redirects it.

const { randomUUID } = require("node:crypto");
const { connect } = require("./connection.cjs");

const VISITORS = 1_000_000;
const ERROR_RATE = 0.001;
const POPULAR_PAGES = 10;

class SiteStatistics {
  constructor(cluster, site) {
    this.cluster = cluster;
    this.keys = ["visitors", "views", "popular", "times"].map((name) => `site:${site}:${name}`);
    [this.visitors, this.views, this.popular, this.times] = this.keys;
  }

  /** Makes the sketches that are missing. Every process can call this when it starts. */
  async create() {
    for (const command of [
      ["BF.RESERVE", this.visitors, ERROR_RATE, VISITORS],
      // In 99 of 100 cases, a count is too high by less than a thousandth of all views.
      ["CMS.INITBYPROB", this.views, 0.001, 0.01],
      ["TOPK.RESERVE", this.popular, POPULAR_PAGES, 2000, 7, 0.9],
      ["TDIGEST.CREATE", this.times],
    ]) {
      await this.cluster.call(...command).catch((error) => {
        if (!error.message.includes("exists")) throw error;
      });
    }
  }

  /** Counts a view of a page. Returns whether the visitor is new. */
  async record(visitor, page, timeMs) {
    const [isNew] = await Promise.all([
      this.cluster.call("BF.ADD", this.visitors, visitor),
      this.cluster.call("CMS.INCRBY", this.views, page, 1),
      this.cluster.call("TOPK.ADD", this.popular, page),
      this.cluster.call("TDIGEST.ADD", this.times, timeMs),
    ]);
    return Boolean(isNew);
  }

  /** Returns the views of any page, or a little more. */
  async viewsOf(page) {
    return (await this.cluster.call("CMS.QUERY", this.views, page))[0];
  }

  /** Returns the pages with the most views, the most popular first. */
  popularPages() {
    return this.cluster.call("TOPK.LIST", this.popular);
  }

  /** Returns the response time below which this share of the views lies, or NaN if there were none. */
  async timeMs(quantile) {
    return Number((await this.cluster.call("TDIGEST.QUANTILE", this.times, quantile))[0]);
  }
}

async function main() {
  const cluster = await connect();
  const site = new SiteStatistics(cluster, randomUUID());
  await site.create();
  const pages = ["/home", "/shop", "/home", "/cart", "/home", "/shop", "/home", "/home", "/shop", "/home"];
  let visitors = 0;
  for (let view = 0; view < 100; view++) {
    if (await site.record(`visitor-${view % 25}`, pages[view % 10], view + 1)) visitors++;
  }
  console.log(`100 views by ${visitors} visitors`);
  console.log(`Popular pages: ${(await site.popularPages()).join(" ")}`);
  console.log(`Views of /cart: ${await site.viewsOf("/cart")}`);
  console.log(`95% of the views took less than ${await site.timeMs(0.95)} ms`);
  await Promise.all(site.keys.map((key) => cluster.del(key)));
  cluster.disconnect();
}

module.exports = { SiteStatistics };
if (require.main === module) main();
