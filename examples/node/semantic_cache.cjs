// A cache in front of a language model, which also answers questions that are only similar to an earlier one.
//
// An entry is a hash with the vector of its question. One query finds the nearest entry of a tenant.
//
// - `embed` only counts words. Put your embedding model there, and choose MAX_DISTANCE with your own questions: if
//   it is too large, a user gets the answer to another question.
// - No text of a user becomes a part of a query: the tenant and the vector are parameters.
// - The key follows from the tenant and the question, so a write can run twice with the same result.
// - A failover can lose the last entries, which are then misses. An entry expires after an hour, and leaves the index.

const { createHash } = require("node:crypto");
const { connect } = require("./connection.cjs");

const INDEX = "answers";
const PREFIX = "answer:";
const DIMENSIONS = 256;
// The cosine distance is 0 for the same direction, and 1 for vectors that have nothing in common.
const MAX_DISTANCE = 0.15;
const ENTRY_TTL_S = 3600;

// FLAT compares all entries of the tenant. From some thousand of them on, HNSW is faster.
const SCHEMA = `tenant TAG vector VECTOR FLAT 6 TYPE FLOAT32 DIM ${DIMENSIONS} DISTANCE_METRIC COSINE`;
const NEAREST = "(@tenant:{$tenant})=>[KNN 1 @vector $vector AS distance]";

// The script sets the entry and its expiry together.
const STORE = `
redis.call('HSET', KEYS[1], 'tenant', ARGV[1], 'vector', ARGV[2], 'answer', ARGV[3])
redis.call('EXPIRE', KEYS[1], ARGV[4])
`;

function digest(text) {
  return createHash("sha256").update(text).digest("hex").slice(0, 32);
}

/** Returns the vector of a text as little-endian floats. */
function embed(text) {
  const vector = Buffer.alloc(4 * DIMENSIONS);
  for (const word of text.toLowerCase().match(/[\p{L}\p{N}_]+/gu) ?? []) {
    const offset = 4 * (parseInt(digest(word).slice(0, 8), 16) % DIMENSIONS);
    vector.writeFloatLE(vector.readFloatLE(offset) + 1, offset);
  }
  return vector;
}

class SemanticCache {
  constructor(cluster, askModel) {
    this.cluster = cluster;
    this.askModel = askModel;
  }

  /** Creates the index, unless it is there. */
  async setUp() {
    try {
      await this.cluster.call("FT.CREATE", INDEX, "ON", "HASH", "PREFIX", 1, PREFIX, "SCHEMA", ...SCHEMA.split(" "));
    } catch (error) {
      if (!error.message.includes("already exists")) throw error;
    }
  }

  /** Returns the answer to a similar question of this tenant, or asks the model and keeps its answer. */
  async ask(tenant, question) {
    // A comma would separate two tags, and a digest has none.
    const tag = digest(tenant);
    const vector = embed(question);
    let answer = await this.#find(tag, vector);
    if (answer === null) {
      answer = await this.askModel(question);
      await this.cluster.eval(STORE, 1, `${PREFIX}${tag}:${digest(question)}`, tag, vector, answer, ENTRY_TTL_S);
    }
    return answer;
  }

  async #find(tag, vector) {
    const options = ["PARAMS", 4, "tenant", tag, "vector", vector, "RETURN", 2, "distance", "answer", "DIALECT", 2];
    // The reply is the number of hits, and then the key and the fields of each.
    const [, , hit] = await this.cluster.call("FT.SEARCH", INDEX, NEAREST, ...options);
    if (!hit) return null;
    const fields = {};
    for (let at = 0; at < hit.length; at += 2) fields[hit[at]] = hit[at + 1];
    return Number(fields.distance) <= MAX_DISTANCE ? fields.answer : null;
  }
}

async function main() {
  const cluster = await connect();
  let calls = 0;
  const cache = new SemanticCache(cluster, async () => `Answer ${++calls}`);
  await cache.setUp();
  const questions = ["What is the capital of France?", "The capital of France is what city?", "How do I brew tea?"];
  for (const question of questions) {
    console.log(question, await cache.ask("ada", question));
  }
  console.log("Another tenant asks the first question:", await cache.ask("bob", "What is the capital of France?"));
  cluster.disconnect();
}

module.exports = { SemanticCache };
if (require.main === module) main();
