/** Search by any name or ID. */
import { state } from "../api/state.js";
import { h } from "../lib/dom.js";
import { filter, parameter } from "../lib/route.js";
import { imageOf, isLive, nodeName, stackOf, taskName } from "../model/swarm.js";
import { heading, panel, table } from "../parts/widgets.js";

/** Returns exact names first, then other texts, then IDs. IDs are random, so only their beginning counts. */
export function searchResults() {
  const matches = filter();
  const query = parameter("q").trim().toLowerCase();
  /** @type {{ID: string, kind: string, name: string, href: string, past: boolean, rank: number}[]} */
  const found = [];
  /**
   * @param {string} kind @param {string} ID @param {string} name
   * @param {{texts?: (string | undefined)[], ids?: (string | undefined)[], href?: string, past?: boolean}} more
   */
  function offer(kind, ID, name, { texts = [], ids = [], href = `#/${kind}s/${ID}`, past = false }) {
    const rank = [name.toLowerCase() === query, matches(name, ...texts), [ID, ...ids].some(id => id?.startsWith(query))].indexOf(true);
    if (rank >= 0) found.push({ ID, kind, name, href, past, rank });
  }
  if (!query) return found;
  for (const s of state.service.values()) offer("service", s.ID, s.Spec.Name, { texts: [stackOf(s), imageOf(s)] });
  for (const n of state.node.values()) offer("node", n.ID, nodeName(n.ID), { texts: [n.Status.Addr] });
  for (const kind of /** @type {const} */ (["network", "secret", "config"])) {
    for (const o of state[kind].values()) offer(kind, o.ID, o.Name, { href: `#/${kind}s?q=${o.ID}` });
  }
  for (const t of state.task.values()) {
    offer("task", t.ID, taskName(t), { texts: t.NetworksAttachments?.flatMap(a => a.Addresses ?? []), past: !isLive(t),
      ids: [`${taskName(t)}.${t.ID}`.toLowerCase(), t.Status.ContainerStatus?.ContainerID] });
  }
  return found.sort((a, b) => a.rank - b.rank || Number(a.past) - Number(b.past));
}

/** @type {Page} */
export const search = () => () => [heading("Search"), panel("", table(searchResults(), "Nothing matches.", {
  Name: r => h("a", { href: r.href }, r.name), Kind: r => r.past ? "ended task" : r.kind, ID: r => h("code", null, r.ID),
}, r => r.past))];
