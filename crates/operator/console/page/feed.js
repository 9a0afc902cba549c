// Asks the node for what the open view needs, again and again. The node decides how often costly figures are renewed.

const EVERY_MS = 2000;
const ANSWER_WITHIN_MS = 7000;

/** The latest results, by path. */
export class Feed {
  #results = new Map();
  #asking = new Set();
  #changed;

  /** Whether nothing is renewed. What a view has never had is still fetched. */
  isPaused = false;

  /** `changed` is called after each result. */
  constructor(changed) {
    this.#changed = changed;
    setInterval(() => this.renew(), EVERY_MS);
    document.addEventListener("visibilitychange", () => this.renew());
  }

  /** Sets the paths that are needed. Returns for each the last good `data` with its time `at`, and the present `error`. */
  follow(paths) {
    for (const path of this.#results.keys()) if (!paths.includes(path)) this.#results.delete(path);
    for (const path of paths.filter((path) => !this.#results.has(path))) {
      this.#results.set(path, {});
      this.#ask(path);
    }
    return paths.map((path) => this.#results.get(path));
  }

  /** Asks for all that is needed, unless nobody looks. */
  renew() {
    if (!this.isPaused && !document.hidden) for (const path of this.#results.keys()) this.#ask(path);
  }

  async #ask(path) {
    if (this.#asking.has(path)) return;
    this.#asking.add(path);
    const result = await get(path);
    this.#asking.delete(path);
    const old = this.#results.get(path);
    if (!old || (this.isPaused && old.data)) return;
    Object.assign(old, result);
    this.#changed();
  }
}

/** Returns the `data` of a path with its time `at`, or the `error` with the `status` of the response. */
export async function get(path) {
  try {
    // `fetch` refuses a relative address if that of the page has a password in it.
    const url = new URL(`api/${path}`, location.origin + location.pathname);
    const response = await fetch(url, { signal: AbortSignal.timeout(ANSWER_WITHIN_MS) });
    if (!response.ok) return { error: (await response.text()).trim() || `HTTP status ${response.status}`, status: response.status };
    return { data: await response.json(), at: Date.now(), error: null };
  } catch {
    return { error: "The node does not answer." };
  }
}
