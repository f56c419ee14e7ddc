/** The dialog that traces connections to a service, as `shoal network trace` does. */
import { request } from "../api/client.js";
import { may } from "../api/state.js";
import { h } from "../lib/dom.js";
import { ask, field } from "./dialog.js";
import { badge, button } from "./widgets.js";

/** @typedef {{Title: string, Hops?: {State: string, Text: string, Advice?: string}[]}} Path */

/** @type {Record<string, Tone>} */
const TONES = { ok: "good", failed: "bad", reachable: "good", partly: "warn", unreachable: "bad" };

/** @param {Path} path */
const pathView = ({ Title, Hops = [] }) => h("details", { open: Hops.some(hop => hop.State === "failed") },
  h("summary", null, Title), h("ul", null, Hops.map(hop => h("li.hop", null, badge(TONES[hop.State] ?? "idle", hop.State),
    h("div", null, h("p", null, hop.Text), hop.Advice && h("p.muted", null, hop.Advice))))));

/** @param {string} target */
async function run(target) {
  /** @type {{Verdict: string, Ways?: Path[]}} */
  const { Verdict, Ways = [] } = await (await request("POST", `/networks/trace?target=${encodeURIComponent(target.trim())}`)).json();
  return { title: `Connections to ${target}`,
    body: [h(`p.notice.${TONES[Verdict] ?? "idle"}`, null, `Result: ${Verdict}`), ...Ways.map(pathView)] };
}

/** @param {string} name Of a service. */
export const traceButton = name => may.administer() && button("Trace", () => ask({
  title: `Trace connections to ${name}`, action: "Trace", run,
  body: [h("p", null, "This checks each hop from this manager to the service's tasks."),
    field("Target, as SERVICE or SERVICE:PORT", { required: true, value: name })] }));
