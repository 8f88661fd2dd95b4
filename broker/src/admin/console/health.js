// The health of the cluster, above every page: a sentence, and what was found with the next step.

import { address } from "./address.js";
import { ask, explain } from "./requests.js";
import { byId, h, show, text } from "./dom.js";
import { count, number, words } from "./format.js";
import { notePopulation } from "./live.js";
import { badge, link, quiet } from "./parts.js";

/** @import { Finding, Health } from "./answers.js" */

const INTERVAL_MS = 2000;
const FINDINGS_SHOWN_MAX = 5;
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
  }
  setTimeout(watchHealth, INTERVAL_MS);
}

/** @param {string} state Of a node. */
export const stateBadge = (state, name = words(state)) =>
  badge(state === "active" ? "ok" : state === "unreachable" ? "critical" : state === "unknown" ? "unknown" : "warning", name);

function draw() {
  const status = health?.status ?? "unknown";
  const findings = health?.findings ?? [];
  const shown = showsAll ? findings : findings.slice(0, FINDINGS_SHOWN_MAX);
  const showAll = () => {
    showsAll = true;
    draw();
  };
  byId("health").className = status;
  show(byId("health-words"), h("strong", {}, STATUS.get(status) ?? "Unknown"), " ", h("span", {}, health ? health.summary.slice(0, 600) : `${problem} Open the console of another node; this page keeps trying.`));
  show(byId("findings"), isExpanded ? [
    findings.length > 0 && h("ul", {}, shown.map(finding)),
    shown.length < findings.length && h("button", { type: "button", class: "link", onclick: showAll }, `Show all ${findings.length} findings`),
    health && h("a", { class: "nodes", href: "#nodes" }, health.nodes.map(({ name, state }) => stateBadge(state, `${name}: ${words(state).toLowerCase()}`))),
  ] : findings.length > 0 && link("#overview", `${count(findings.length, "finding")}, with next steps`));
  byId("findings").className = isExpanded ? "expanded" : "";
}

/** @param {Finding} found */
function finding({ kind, severity, what, next_step, node, client_id, queue }) {
  const target = queue ? link(address("message-queue", { name: queue }), "Open the queue")
    : client_id ? link(address("client", { id: client_id }), "Open the client")
    : node && link("#nodes", "See the nodes");
  return h("li", { "data-key": JSON.stringify([kind, node, client_id, queue]) }, badge(severity, words(severity)),
    h("div", {}, h("p", {}, text(what, 600)), h("p", { class: "quiet" }, h("strong", {}, "Next step: "), text(next_step, 600), " ", target)));
}
