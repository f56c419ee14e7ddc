/** Events, and the audit log. */
import { readLines, repeat, request } from "../api/client.js";
import { may } from "../api/state.js";
import { h } from "../lib/dom.js";
import { filter, redraw } from "../lib/route.js";
import { nodeName } from "../model/swarm.js";
import { ago, badge, empty, filterInput, heading, panel, table, tabs } from "../parts/widgets.js";

const KEPT = 1000;
const AUDIT_MS = 5000;

/** @param {string} text */
const notice = text => text && h("p.padded.error", { role: "alert" }, text);
/** @param {EngineEvent} e */
const subject = e => e.Actor.Attributes?.name || nodeName(e.Actor.ID);
/** @param {EngineEvent} e */
const changes = e => Object.entries(e.Actor.Attributes ?? {}).filter(([key]) => /\.new$|^exitCode$/.test(key))
  .map(([key, value]) => `${key.replace(/\.new$/, "")}: ${value}`).join(", ");

/** @param {AbortSignal} signal */
function events(signal) {
  /** @type {(EngineEvent & {ID: string})[]} */
  let list = [];
  const stream = repeat(signal, async attempt => {
    const response = await request("GET", "/events?since=1", { signal: attempt });
    const known = new Set(list.map(event => event.ID));
    stream.error = "";
    await readLines(response, event => {
      const ID = [event.timeNano, event.Type, event.Action, event.Actor.ID].join();
      if (!known.has(ID)) list = [{ ...event, ID }, ...list.slice(0, KEPT - 1)];
      redraw();
    });
  });
  return () => {
    const matches = filter();
    const found = list.filter(e => matches(e.Type, e.Action, subject(e), e.Actor.ID));
    return [notice(stream.error), table(found, "There are no such recent events.", {
      Time: e => ago(new Date(e.timeNano / 1e6).toISOString()), Type: e => e.Type, Action: e => e.Action,
      Object: e => ["service", "node"].includes(e.Type) ? h("a", { href: `#/${e.Type}s/${e.Actor.ID}` }, subject(e)) : subject(e),
      Details: changes,
    })];
  };
}

/** @param {AbortSignal} signal */
function audit(signal) {
  /** @type {AuditRecord[]} */
  let list = [];
  if (!may.administer()) return () => empty("Only admins can read the audit log.");
  let warning = "";
  const loop = repeat(signal, async () => {
    const response = await request("GET", `/audit?tail=${KEPT}`);
    warning = response.headers.get("X-Shoal-Warning") ?? "";
    list = (await response.json()).reverse();
  }, AUDIT_MS);
  return () => {
    const matches = filter();
    const found = list.filter(r => matches(r.Caller.Name, r.Caller.Operation, r.Object, r.Detail));
    return [notice(loop.error || warning), table(found, "There are no such records.", {
      Time: r => ago(r.CreatedAt), Caller: r => h("span", { title: r.Caller.Address }, `${r.Caller.Kind} ${r.Caller.Name ?? ""}`),
      Operation: r => r.Caller.Operation, Object: r => r.Object,
      Result: r => r.Status < 400 ? badge("good", "ok") : badge("bad", [401, 403].includes(r.Status) ? "refused" : "failed"),
      Details: r => r.Message ?? r.Detail,
    }), list.length === KEPT && empty(`This page has only the last ${KEPT} records. The command shoal audit has all.`)];
  };
}

/** @type {Page} */
export function activity(id, tab, signal) {
  const view = id === "audit" ? audit(signal) : events(signal);
  return () => [heading("Activity", null, filterInput("Filter activity")),
    may.administer() && tabs("activity", { "": "Events", audit: "Audit log" }), panel("", view())];
}
