/** The overview: problems first, then the tasks on the nodes. */
import { state } from "../api/state.js";
import { h } from "../lib/dom.js";
import { bytes, count, sortedBy } from "../lib/format.js";
import { problems } from "../model/problems.js";
import { isLive, isRunning, nodeName, nodeRole, nodeStatus, taskName, taskTone, tasksOf } from "../model/swarm.js";
import { problemPanel } from "../parts/problems.js";
import { badge, heading, nodeLink, panel } from "../parts/widgets.js";
import { cpuMeter, memoryMeter } from "./nodes.js";

const CARDS = 24; // with more nodes, the others are shown as one square each
const DOTS = 70;

/** @param {string} label @param {string} value @param {string} note */
const tile = (label, value, note) =>
  h("div.panel.padded.tile", null, h("span.muted", null, label), h("strong", null, value), h("span.muted", null, note));

/**
 * Squares are not tab stops; the tables have the same links.
 * @param {Tone} tone @param {string} href @param {string} title
 */
const dot = (tone, href, title) => h(`a.dot.${tone}`, { key: href, href, title, "aria-label": title, tabindex: -1 });

/** @param {SwarmNode[]} nodes */
function tiles(nodes) {
  const tasks = [...state.task.values()].filter(isLive);
  const running = tasks.filter(isRunning).length;
  const sampled = nodes.flatMap(node => state.usage.get(node.ID) ?? []).filter(usage => usage.Current);
  const sum = (/** @type {(usage: Usage) => number | undefined} */ value) => sampled.reduce((n, u) => n + (value(u) ?? 0), 0);
  const cpus = sum(u => u.Current?.NanoCPUs === undefined ? 0 : u.MaxNanoCPUs);
  return h("div.tiles", null,
    tile("Nodes ready", state.failure ? "–" : `${nodes.filter(n => n.Status.State === "ready").length} / ${nodes.length}`,
      count(state.managers.size, "manager")),
    tile("Tasks running", `${running} / ${tasks.length}`, count(state.service.size, "service")),
    tile("CPU", cpus ? `${Math.round(100 * sum(u => u.Current?.NanoCPUs) / cpus)}%` : "–",
      `of ${count(Math.round(sum(u => u.MaxNanoCPUs) / 1e9), "CPU")}`),
    tile("Memory", sampled.length ? bytes(sum(u => u.Current?.MemoryBytes)) : "–", `of ${bytes(sum(u => u.MaxMemoryBytes))}`));
}

/** @param {SwarmNode} node */
function card(node) {
  const { tone, text } = nodeStatus(node);
  const tasks = sortedBy(tasksOf(node.ID).filter(isLive), taskName);
  return h("section.panel.padded.card", { key: node.ID },
    h("div.row.heading", null,
      h("div.row", null, h("h2", null, nodeLink(node.ID)), h("span.muted", null, nodeRole(node))), badge(tone, text)),
    cpuMeter(node, "CPU "), memoryMeter(node, "Memory "),
    h("span.muted", null, count(tasks.length, "task")),
    h("div.dots", null, tasks.slice(0, DOTS).map(t => dot(taskTone(t), `#/tasks/${t.ID}`, `${taskName(t)}: ${t.Status.State}`))));
}

/** @type {Page} */
export const overview = () => () => {
  const found = problems();
  const nodes = sortedBy(state.node.values(), node => nodeName(node.ID));
  const shown = nodes.length <= CARDS ? nodes : nodes.filter(node => node.Spec.Role === "manager" || nodeStatus(node).tone !== "good");
  return [
    heading("Overview", state.problems && !found.length && badge("good", "No problems")),
    problemPanel(found, state.problems?.Omitted), tiles(nodes),
    h("div.cards", null, shown.slice(0, CARDS).map(card)),
    nodes.length > CARDS && panel(count(nodes.length, "node"), h("div.dots.padded", null, nodes.map(node =>
      dot(nodeStatus(node).tone, `#/nodes/${node.ID}`, `${nodeName(node.ID)}: ${count(tasksOf(node.ID).filter(isLive).length, "task")}`)))),
  ];
};
