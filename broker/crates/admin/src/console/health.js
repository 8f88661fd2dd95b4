// The health of the cluster, above every page: a sentence, and what was found with the next step.

import { address } from "./address.js";
import { ask, explain } from "./requests.js";
import { byId, h, prose, show, text } from "./dom.js";
import { count, number, words } from "./format.js";
import { notePopulation, refreshPage } from "./live.js";
import { badge, link, quiet } from "./parts.js";

/** @import { Finding, Health } from "./answers.js" */

const INTERVAL_MS = 2000;
const FINDINGS_SHOWN_MAX = 3;
/** A next step has text of users only in commands, which escape backticks. So all its backticks are the broker's. */
const QUOTED = /`([^`]*)`/;
const STATUS = new Map([["ok", "Healthy"], ["warning", "Warning"], ["critical", "Critical"]]);

/** @type {Health | null | undefined} Null if this node does not answer; undefined until it is asked. */
let health;
let problem = "";
let isExpanded = false;
let showsAll = false;
let changed = () => {};

export const currentHealth = () => health;

/**
 * @param {boolean} expanded Whether the new page has the findings below the sentence.
 */
export function placeHealth(expanded) {
  isExpanded = expanded;
  changed = () => {};
  if (health !== undefined) draw();
}

/** @param {() => void} listener Called after each reading, until another page is shown. */
export function onHealth(listener) {
  changed = listener;
}

/**
 * A total of the whole cluster, kept up to date. A page can have one.
 * @param {keyof Health["totals"]} name
 */
export function total(name) {
  const element = quiet();
  onHealth(() => show(element, typeof health?.totals[name] === "number" && !health.missing.length && `${number(health.totals[name])} in all`));
  changed();
  return element;
}

export async function watchHealth() {
  if (!document.hidden) {
    const before = health;
    try {
      /** @type {Health} */
      const answer = await ask("GET", "health");
      health = answer;
      notePopulation((answer.totals.clients ?? 0) + (answer.totals.sessions ?? 0));
      show(byId("node"), "Answered by ", h("strong", {}, text(answer.node, 40)));
    } catch (error) {
      [health, problem] = [null, explain(error)];
      show(byId("node"), "No answer");
    }
    byId("sign-out").hidden = !sessionStorage.getItem("token");
    draw();
    changed();
    // The page must not contradict the sentence above it when a node goes or returns.
    if (before !== undefined && JSON.stringify(before?.nodes) !== JSON.stringify(health?.nodes)) refreshPage();
  }
  setTimeout(watchHealth, INTERVAL_MS);
}

/** @param {string} state Of a node. */
export const stateBadge = (state, name = words(state)) =>
  badge(state === "active" ? "ok" : state === "unreachable" ? "critical" : state === "unknown" ? "unknown" : "warning", name);

/** @param {Finding} found About a group or a bridge. */
export const consumerBadge = ({ kind }) => badge("warning", words(kind.replace("consumer_", "")));

function draw() {
  const [worst, ...others] = health?.findings ?? [];
  // Without a majority the status is unknown, and its finding is critical.
  const status = worst?.severity === "critical" ? "critical" : health?.status ?? "unknown";
  const shown = showsAll ? others : others.slice(0, FINDINGS_SHOWN_MAX - 1);
  const showAll = () => {
    showsAll = true;
    draw();
  };
  const sentence = worst?.what ?? health?.summary ?? `${problem} Open the console of another node; this page keeps trying.`;
  byId("health").className = health === null ? "warning" : status;
  show(byId("health-words"), h("strong", { class: "severity" }, STATUS.get(status) ?? "Unknown"), " ", text(sentence, 600));
  show(byId("findings"), isExpanded ? [
    worst && nextStep(worst),
    shown.length > 0 && h("ul", {}, shown.map(finding)),
    shown.length < others.length && h("button", { type: "button", class: "link", onclick: showAll }, `Show ${count(others.length - shown.length, "more finding")}`),
    health && h("a", { class: "nodes", href: "#nodes" }, health.nodes.map(({ name, state }) => stateBadge(state, `${name}: ${words(state).toLowerCase()}`))),
  ] : worst && link("#overview", others.length ? count(others.length, "more finding") : "What to do"));
  byId("findings").className = isExpanded ? "expanded" : "";
}

/** @param {Finding} found */
function finding(found) {
  const { kind, severity, what, node, client_id, queue, group, bridge } = found;
  return h("li", { "data-key": JSON.stringify([kind, node, client_id, queue, group, bridge]) },
    h("p", {}, h("strong", { class: `severity ${severity}` }, words(severity)), " ", text(what, 600)), nextStep(found));
}

/** @param {Finding} found */
function nextStep({ kind, next_step, node, client_id, queue, bridge }) {
  const target = bridge ? link("#bridges", "See the bridges")
    : queue ? link(address("message-queue", { name: queue }), "Open the queue")
    : kind === "subscriptions_suspended" ? link("#queues", "See the suspended subscriptions")
    : kind === "publishes_denied" ? link("#refusals", "See the refusals")
    : client_id ? link(address("client", { id: client_id }), "Open the client")
    : kind === "backlog_growing" ? link("#queues", "See the queues")
    : node && link("#nodes", "See the nodes");
  return h("p", { class: "step" }, "Next step: ", prose(next_step, QUOTED), " ", target);
}
