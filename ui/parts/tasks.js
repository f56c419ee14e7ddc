/** The table of a service's or node's tasks, with their history. */
import { filters, get, repeat } from "../api/client.js";
import { USAGE_MS } from "../api/state.js";
import { h } from "../lib/dom.js";
import { buildName, bytes, cpu, sortedBy } from "../lib/format.js";
import { isLive, isOutdated, taskName, taskTone, tasksOf } from "../model/swarm.js";
import { ago, badge, nodeLink, panel, table } from "./widgets.js";

/**
 * Returns the view.
 * @param {"service" | "node"} kind @param {string} id @param {AbortSignal} signal
 */
export function taskPanel(kind, id, signal) {
  /** @type {Map<string, Sample | undefined>} */
  let samples = new Map();
  repeat(signal, async () => {
    samples = new Map((await get(`/usage/tasks?${filters({ [kind]: id })}`)).map((/** @type {Usage} */ u) => [u.ID, u.Current]));
  }, USAGE_MS);
  return () => {
    const newestFirst = [...tasksOf(id)].sort((a, b) => Date.parse(b.CreatedAt) - Date.parse(a.CreatedAt));
    return panel("Tasks", table(sortedBy(newestFirst, taskName), "There are no tasks.", {
      Task: t => h("a", { href: `#/tasks/${t.ID}` }, isLive(t) ? "" : "↳ ", taskName(t)),
      State: t => [badge(taskTone(t), t.Status.State), " ", isOutdated(t) && badge("warn", "outdated")],
      Since: t => ago(t.Status.Timestamp),
      ...kind === "service" && { Node: (/** @type {Task} */ t) => nodeLink(t.NodeID) },
      "Image ID": t => h("code", null, buildName(t.ImageID ?? t.ImageDigest ?? t.Spec.ContainerSpec?.Image)),
      CPU: t => isLive(t) && cpu(samples.get(t.ID)?.NanoCPUs),
      Memory: t => isLive(t) && bytes(samples.get(t.ID)?.MemoryBytes),
      Details: t => t.Status.Err ? h("span.error", null, t.Status.Err)
        : t.NoTraffic || (isLive(t) && t.Status.State !== "running" && t.Status.Message),
    }, t => !isLive(t)));
  };
}
