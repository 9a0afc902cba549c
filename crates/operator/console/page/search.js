// A search for keys. Unlike the feed it is not renewed: it asks for pages until it has enough keys, and goes on when told to.

import { redraw } from "./dom.js";
import { get } from "./feed.js";

/** One turn ends with so many new keys, or after so many pages. */
const KEYS_OF_A_TURN = 100;
const PAGES_OF_A_TURN = 20;
/** With more keys than these, the next turn begins an empty list. */
const MOST_KEYS = 1000;

export class Search {
  /** The keys by their `id`, because a node may name one twice. */
  keys = new Map();
  /** How many earlier keys are no longer listed. */
  dropped = 0;
  /** What is missing, by its text. */
  gaps = new Map();
  /** The database and the slot that the search has come to, or null at its end. */
  reached = [0, 0];
  error = null;
  isBusy = false;
  #cursor = null;
  #isStopped = false;

  constructor(pattern) {
    this.pattern = pattern;
    this.goOn();
  }

  /** Asks for no further page. */
  stop() {
    this.#isStopped = true;
  }

  /** Takes a turn. After an error, it asks for the same page again. */
  async goOn() {
    if (this.isBusy) return;
    [this.isBusy, this.error] = [true, null];
    if (this.keys.size >= MOST_KEYS) [this.dropped, this.keys] = [this.dropped + this.keys.size, new Map()];
    const enough = this.keys.size + KEYS_OF_A_TURN;
    for (let page = 0; page < PAGES_OF_A_TURN && this.keys.size < enough && this.reached && !this.error && !this.#isStopped; page++) {
      redraw();
      await this.#askForPage();
    }
    this.isBusy = false;
    redraw();
  }

  async #askForPage() {
    const { data, error } = await get(`browse?${new URLSearchParams({ pattern: this.pattern, ...(this.#cursor && { cursor: this.#cursor }) })}`);
    this.error = error;
    if (!data) return;
    for (const key of data.rows) {
      const id = `${key.db} ${key.id ?? `cut ${this.keys.size}`}`;
      this.keys.set(id, { ...key, id, hex: key.id });
    }
    for (const gap of data.gaps) this.gaps.set(`${gap.node} ${gap.reason}`, gap);
    [this.#cursor, this.reached] = [data.cursor, data.reached];
  }
}
