// Shopping carts as JSON documents, whose parts change without a read of the whole.
//
// A cart is one key. Each change is one command, so two requests that change different lines never overwrite each other.
//
// - The lines are members of an object and no elements of an array. So each command here can run twice with the same result.
//   JSON.NUMINCRBY and JSON.ARRAPPEND cannot.
// - No text of a user becomes a part of a path: a merge patch names the product, and a filter gets only a number.
// - A failover can lose the last changes. A cart expires 7 days after its last change.

const { connect } = require("./connection.cjs");

const CART_TTL_S = 7 * 24 * 3600;

// The script sets the document and its expiry together. The patch may be null for a product, so the cart is made first.
const CHANGE = `
redis.call('JSON.SET', KEYS[1], '$', '{"lines":{}}', 'NX')
redis.call('JSON.MERGE', KEYS[1], '$.lines', ARGV[1])
redis.call('EXPIRE', KEYS[1], ARGV[2])
`;

class Cart {
  constructor(cluster, user) {
    this.cluster = cluster;
    this.key = `cart:${user}`;
  }

  /** Sets how many of a product the cart has, and the price of one. */
  async put(product, count, cents) {
    await this.#change({ [product]: { product, count, cents } });
  }

  /** Takes a product out of the cart. */
  async remove(product) {
    await this.#change({ [product]: null });
  }

  /** Returns the price of all lines. */
  async totalCents() {
    const lines = await this.#select("$.lines.*");
    return lines.reduce((sum, line) => sum + line.count * line.cents, 0);
  }

  /** Returns the products of which one costs more than this. The server applies the filter. */
  async dearerThan(cents) {
    return this.#select(`$.lines[?(@.cents > ${Number(cents)})].product`);
  }

  async #change(patch) {
    await this.cluster.eval(CHANGE, 1, this.key, JSON.stringify(patch), CART_TTL_S);
  }

  async #select(path) {
    // ioredis does not know where JSON commands have their key, so the first try may be redirected.
    // A path with $ answers with a list of its matches. There is none without a cart.
    return JSON.parse(await this.cluster.call("JSON.GET", this.key, path)) ?? [];
  }
}

async function main() {
  const cluster = await connect();
  const cart = new Cart(cluster, "ada");
  await cart.put("tea", 2, 450);
  await cart.put("kettle", 1, 2900);
  await cart.put("cup", 4, 600);
  await cart.remove("cup");
  console.log(`Total: ${await cart.totalCents()} cents`);
  console.log(`Above 1000 cents: ${(await cart.dearerThan(1000)).join(", ")}`);
  cluster.disconnect();
}

module.exports = { Cart };
if (require.main === module) main();
