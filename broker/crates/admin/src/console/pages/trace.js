// What becomes of the packets of a client, or of the messages of a topic filter.

import { clientLink, parameter, remember } from "../address.js";
import { h, show, text } from "../dom.js";
import { clock } from "../format.js";
import { failed, read } from "../live.js";
import { button, card, field, form, heading, input, missing, quiet } from "../parts.js";

/** @import { Query } from "../address.js" */
/** @import { Traced } from "../answers.js" */

const INTERVAL_MS = 700;
const LINES_MAX = 300;

export function tracePage() {
  const [filter, id] = [input({ id: "search", value: parameter("filter"), placeholder: "#" }), input({ value: parameter("client_id") })];
  const trace = traceCard(() => {
    remember("filter", filter.value);
    remember("client_id", id.value);
    return { client_id: id.value || undefined, filter: filter.value || (id.value ? undefined : "#") };
  });
  const start = () => trace.querySelector("button")?.click();
  return [
    heading("Trace", "Follows packets through all nodes: who gets a message, which rule denies it, why it is dropped."),
    card("What to follow", null, form(start, field("Topic filter", filter, "wide"), field("Client id", id, "wide"), h("button", { hidden: true }))),
    trace,
  ];
}

/**
 * A log that runs until it is stopped or its page is left.
 * @param {() => Query} target
 */
export function traceCard(target) {
  const status = h("div", {}, h("p", { class: "empty" }, "Start a trace to see each packet and what became of it."));
  const log = h("div", { class: "log", role: "log", "aria-live": "off", tabindex: 0, "aria-label": "Packets" });
  let run = 0;
  const follow = async (/** @type {number} */ mine) => {
    const query = target();
    log.replaceChildren();
    for (let after = "{}"; mine === run && log.isConnected; await new Promise((done) => setTimeout(done, INTERVAL_MS))) {
      try {
        /** @type {{ events: Traced[], next: string, missing: string[] }} */
        const page = await read("trace", { ...query, after });
        if (mine !== run) return;
        after = page.next;
        log.prepend(...page.events.slice(-LINES_MAX).reverse().map((event) => line(event, !query.client_id)));
        while (log.childElementCount > LINES_MAX) log.lastElementChild?.remove();
        show(status, missing(page), !log.childElementCount && h("p", { class: "empty" }, "Waiting for packets …"));
      } catch (error) {
        show(status, failed(error));
      }
    }
  };
  const toggle = button("Start the trace", () => {
    const starts = ++run % 2 === 1;
    toggle.textContent = starts ? "Stop the trace" : "Start the trace";
    if (starts) follow(run);
    else show(status);
  });
  return card("Trace", toggle, status, log);
}

/**
 * @param {Traced} event
 * @param {boolean} namesClient
 */
function line({ at_ms, node, client_id, way, packet, topic, what }, namesClient) {
  const client = namesClient ? clientLink(client_id) : "client";
  const route = way === "from_client" ? [client, ` → ${node}`] : way === "to_client" ? [`${node} → `, client] : [node, namesClient && client_id && ", ", namesClient && client_id && client];
  return h("p", {}, quiet(clock(at_ms), " ", route), " ", h("strong", {}, packet), " ", topic && h("code", {}, text(topic, 200)), " ", what && text(what, 400));
}
