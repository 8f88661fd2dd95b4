// Parts of a page that keep themselves up to date. Each asks on its own, so one that fails or waits leaves the others alone.

import { ask, explain, isBadInput } from "./requests.js";
import { h, prose, show } from "./dom.js";
import { note } from "./parts.js";

/** @import { Query } from "./address.js" */
/** @import { Child } from "./dom.js" */

const INTERVAL_SECONDS = 3;
/** With more clients and sessions than this, lists that search all of them are read less often. */
const MANY = 20_000;
const INTERVAL_OF_MANY_SECONDS = 20;
/** What reads all topics waits so many times as long as it took. */
const REST_FACTOR = 20;

let page = new AbortController();
/** @type {(() => unknown)[]} */
let refreshers = [];
let population = 0;

/** Ends the requests and timers of the page that is shown. */
export function leavePage() {
  page.abort();
  page = new AbortController();
  refreshers = [];
}

/** Asks again for all that the page shows. */
export function refreshPage() {
  for (const refresh of refreshers) refresh();
}

/** @param {number} clientsAndSessions */
export function notePopulation(clientsAndSessions) {
  population = clientsAndSessions;
}

/**
 * A GET that ends with the page.
 * @template Answer
 * @param {string} path
 * @param {Query} query
 * @returns {Promise<Answer>}
 */
export const read = (path, query = {}) => ask("GET", path, query, { signal: page.signal });

/**
 * How long to wait before a request for all topics is repeated.
 * @param {number} begunMs When it began, by `performance.now`.
 */
export const restMs = (begunMs) => Math.max(INTERVAL_SECONDS * 1000, REST_FACTOR * (performance.now() - begunMs));

/**
 * An element that draws what `load` returns, again and again. After a failure it says why, and shows no old values.
 * @template Data
 * @param {() => Promise<Data>} load
 * @param {(data: Data) => Child} draw
 * @param {{ seconds?: number | ((begunMs: number) => number), costly?: boolean }} options `costly`: every node searches all of its clients or sessions.
 */
export function live(load, draw, { seconds = INTERVAL_SECONDS, costly = false } = {}) {
  const element = h("div", { class: "live" }, h("p", { class: "empty", "aria-busy": "true" }, "Loading …"));
  const { signal } = page;
  let turn = 0;
  let drawLast = () => /** @type {Child} */ (null);
  const redraw = () => show(element, drawLast());
  const refresh = async () => {
    const [mine, begunMs] = [++turn, performance.now()];
    const isLatest = () => mine === turn && !signal.aborted;
    try {
      const data = await load();
      if (!isLatest()) return;
      drawLast = () => draw(data);
      redraw();
    } catch (error) {
      if (!isLatest()) return;
      drawLast = () => failed(error);
      redraw();
    }
    const usual = typeof seconds === "number" ? seconds : seconds(begunMs);
    const interval = costly && population > MANY ? INTERVAL_OF_MANY_SECONDS : usual;
    setTimeout(() => isLatest() && !document.hidden && refresh(), interval * 1000);
  };
  refreshers.push(refresh);
  queueMicrotask(refresh);
  return { element, refresh, redraw };
}

/** @param {unknown} error */
export const failed = (error) => note("warning", h("strong", {}, isBadInput(error) ? "Not valid: " : "Unknown: "), prose(explain(error)));

/** How fast figures change from one reading to the next. */
export class Slopes {
  /** @type {Map<string, { value: number, atMs: number, slope: number | null }>} */
  #last = new Map();

  /**
   * Notes a reading, and forgets the names that it lacks.
   * @param {[name: string, value: number, atMs: number][]} readings
   */
  note(readings) {
    this.#last = new Map(readings.map(([name, value, atMs]) => {
      const before = this.#last.get(name);
      if (before && atMs - before.atMs < 1000) return [name, before];
      return [name, { value, atMs, slope: before ? ((value - before.value) * 1000) / (atMs - before.atMs) : null }];
    }));
  }

  /** @param {string} name */
  perSecond(name) {
    return this.#last.get(name)?.slope ?? null;
  }
}
