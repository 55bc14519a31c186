// searches.js — the data that is on the screen. Each part of the page declares the search
// (GET /v1/search) or the resource that it shows, and the results are read again after a change.

import {read} from './api.js';

const pause_min_ms = 120;
const retry_ms = 2000;
const names_max = 50; // the address must stay short

// The parameters of a search for these children, or null if there are none.
export const byNames = (names) =>
    names.length > 0 ? {names: [...new Set(names)].slice(0, names_max).sort().join()} : null;

// A response ends at about 1 MiB, so a range of large children takes several. The result also has
// the `offset` and the other `parameters` that it answers.
export async function searchChildren({offset = 0, limit = 100, ...others}) {
  const items = [];
  for (;;) {
    const parameters = {...others, offset: offset + items.length, limit: limit - items.length};
    const query = new URLSearchParams(Object.entries(parameters).filter(([, value]) => value));
    const {body} = await read(`v1/search?${query.toString().replaceAll('+', '%20')}`);
    items.push(...body.items);
    if (body.items.length === 0 || items.length >= Math.min(limit, body.matches - offset))
      return {...body, items, offset, parameters: others};
  }
}

// Resolves to the body, or to {error} if the resource does not exist or the token may not read it.
export async function readResource(path) {
  try {
    return (await read(path)).body;
  } catch (error) {
    if (error.status !== 403 && error.status !== 404) throw error;
    return {error: error.message};
  }
}

export class Searches {
  #entries = new Map();
  #search;
  #changed;
  #failed;

  // `search(parameters)` resolves to a result.
  constructor({search, changed, failed}) {
    this.#search = search;
    this.#changed = changed;
    this.#failed = failed;
  }

  // Sets the parameters of the search `id`, or ends it if they are null. Returns its latest result,
  // which may still be that of earlier parameters, or undefined if there is none yet.
  watch(id, parameters) {
    if (!parameters) {
      clearTimeout(this.#entries.get(id)?.timer);
      this.#entries.delete(id);
      return undefined;
    }
    if (!this.#entries.has(id)) this.#entries.set(id, {id, pauseMs: pause_min_ms});
    const entry = this.#entries.get(id);
    if (JSON.stringify(entry.parameters) !== JSON.stringify(parameters)) {
      entry.parameters = parameters;
      if (!entry.loading) this.#load(entry);
    }
    return entry.result;
  }

  result(id) {
    return this.#entries.get(id)?.result;
  }

  // The newest known version of each child in any result, by name.
  children() {
    const all = [...this.#entries.values()].flatMap(({result}) => result?.items ?? []);
    all.sort((a, b) => a.modify_index - b.modify_index);
    return new Map(all.map((child) => [child.name, child]));
  }

  // The results may have changed.
  refresh() {
    for (const entry of this.#entries.values()) this.#loadLater(entry);
  }

  #loadLater(entry) {
    entry.stale = true;
    if (!entry.loading) entry.timer ??= setTimeout(() => this.#load(entry), entry.pauseMs);
  }

  async #load(entry) {
    const {parameters} = entry;
    const began = performance.now();
    clearTimeout(entry.timer);
    Object.assign(entry, {timer: null, loading: true, stale: false});
    try {
      entry.result = await this.#search(parameters);
      // The more a search costs the server, the less often it is repeated.
      entry.pauseMs = Math.min(5000, pause_min_ms + 10 * (performance.now() - began));
      this.#changed();
    } catch (error) {
      entry.pauseMs = retry_ms;
      if (error.status === 0) this.#failed(error.message);
      else if (error.status === 429 || error.status >= 500) entry.stale = true;
    }
    entry.loading = false;
    if (this.#entries.get(entry.id) !== entry) return;
    if (entry.parameters !== parameters) this.#load(entry);
    else if (entry.stale) this.#loadLater(entry);
  }
}
