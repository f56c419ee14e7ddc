/** Networks, secrets and configs by name, with the services that use them. */
import { request } from "../api/client.js";
import { may, state } from "../api/state.js";
import { h } from "../lib/dom.js";
import { sortedBy } from "../lib/format.js";
import { filter } from "../lib/route.js";
import { resourcesOf } from "../model/swarm.js";
import { ask } from "../parts/dialog.js";
import { ago, button, filterInput, heading, panel, serviceLink, table } from "../parts/widgets.js";

const USERS = 10;

/** @param {"network" | "secret" | "config"} kind @param {string} title @returns {Page} */
export const resources = (kind, title) => () => () => {
  const matches = filter();
  /** @type {Map<string, string[]>} */
  const users = new Map();
  for (const service of state.service.values()) {
    for (const id of resourcesOf(service)) if (!users.get(id)?.push(service.ID)) users.set(id, [service.ID]);
  }
  const usedBy = (/** @type {string[]} */ ids = []) => ids.length
    ? h("div.row", null, ids.slice(0, USERS).map(serviceLink), ids.length > USERS && `and ${ids.length - USERS} more`)
    : h("span.muted", null, "No service");
  const remove = (/** @type {Named} */ o) => ask({ title: `Remove ${kind} ${o.Name}?`, action: "Remove", danger: true,
    body: h("p", null, "This cannot be undone."), run: () => request("DELETE", `/${kind}s/${o.ID}`) });
  const found = sortedBy([...state[kind].values()].filter(o => matches(o.Name, o.ID)), o => o.Name);
  return [heading(title, null, filterInput(`Filter ${kind}s`)), panel("", table(found, `There are no such ${kind}s.`, {
    Name: o => o.Name, "Used by": o => usedBy(users.get(o.ID)), Created: o => ago(o.CreatedAt), ID: o => h("code", null, o.ID),
    "": o => may.deploy() && !users.has(o.ID) && !o.Builtin && button("Remove", () => remove(o), "danger"),
  }))];
};
