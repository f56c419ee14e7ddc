/** Search by any name or ID. */
import { state } from "../api/state.js";
import { h } from "../lib/dom.js";
import { filter, parameter } from "../lib/route.js";
import { isLive, nodeName, stackOf, taskName } from "../model/swarm.js";
import { heading, panel, table } from "../parts/widgets.js";

export function searchResults() {
  const matches = filter();
  /** @type {{ID: string, kind: string, name: string, href: string, past: boolean}[]} */
  const found = [];
  /** @param {string} kind @param {string} ID @param {string} name @param {(string | undefined)[]} texts */
  const offer = (kind, ID, name, texts, href = `#/${kind}s/${ID}`, past = false) =>
    matches(ID, name, ...texts) && found.push({ ID, kind, name, href, past });
  if (!parameter("q").trim()) return found;
  for (const s of state.service.values()) offer("service", s.ID, s.Spec.Name, [stackOf(s), s.Spec.TaskTemplate.ContainerSpec.Image]);
  for (const n of state.node.values()) offer("node", n.ID, nodeName(n.ID), [n.Status.Addr]);
  for (const kind of /** @type {const} */ (["network", "secret", "config"])) {
    for (const o of state[kind].values()) offer(kind, o.ID, o.Name, [], `#/${kind}s?q=${o.ID}`);
  }
  for (const t of state.task.values()) {
    const addresses = t.NetworksAttachments?.flatMap(a => a.Addresses ?? []) ?? [];
    const texts = [`${taskName(t)}.${t.ID}`, t.Status.ContainerStatus?.ContainerID, ...addresses];
    offer("task", t.ID, taskName(t), texts, undefined, !isLive(t));
  }
  return found;
}

/** @type {Page} */
export const search = () => () => [heading("Search"), panel("", table(searchResults(), "Nothing matches.", {
  Name: r => h("a", { href: r.href }, r.name), Kind: r => r.past ? "ended task" : r.kind, ID: r => h("code", null, r.ID),
}, r => r.past))];
