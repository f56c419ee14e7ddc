/** Showing and saving log lines. */
import { get } from "../api/client.js";
import { state } from "../api/state.js";
import { h } from "../lib/dom.js";
import { clock } from "../lib/format.js";
import { redraw } from "../lib/route.js";
import { nodeName, taskName } from "../model/swarm.js";

/** @typedef {import("../api/logs.js").Entry & {key: number}} Line */

const REMOVED_MAX = 10000; // names that are cached
const isoDate = new Intl.DateTimeFormat("sv"); // YYYY-MM-DD in the local time zone

/** @param {string} time */
export const dateTime = time => `${isoDate.format(new Date(time))} ${clock(time)}`;

/** @param {string} id Of a task, which may have been removed. */
export function nameOf(id) {
  const task = state.task.get(id);
  return task ? taskName(task) : id;
}

/** @type {Map<string, string>} The names of removed tasks. */
const removed = new Map();

/**
 * Like nameOf(), for the task of a line. The manager still knows a removed task after it has sent its lines.
 * @param {string} id
 */
export function writerName(id) {
  if (!id || state.task.has(id)) return nameOf(id);
  if (!removed.has(id)) {
    if (removed.size >= REMOVED_MAX) removed.clear();
    removed.set(id, id);
    get(`/tasks/${id}`).then(task => {
      removed.set(id, `${taskName(task)}.${id.slice(0, 12)}@${nodeName(task.NodeID)}`);
      redraw();
    }, () => {}); // The ID remains as its name.
  }
  return removed.get(id) ?? id;
}

/** @param {Line[]} lines @param {string} whenEmpty @param {(time: string) => string} formatTime */
export function logView(lines, whenEmpty, formatTime = clock) {
  /** @param {Line} line */
  const row = line => h("pre", { key: line.key }, line.time && h("time", { title: line.time }, formatTime(line.time)),
    line.task && h("a", state.task.has(line.task) ? { href: `#/tasks/${line.task}`, tabindex: -1 } : null, writerName(line.task)),
    h(line.stderr ? "span.stderr" : "span", null, line.text));
  return h("section.panel.log", { tabindex: 0, "aria-label": "Log" },
    h("div", null, lines.length ? lines.map(row) : h("p.muted", null, whenEmpty)));
}

/** @param {Line[]} lines */
export function download(lines) {
  const text = lines.map(l => `${l.time} ${removed.get(l.task) ?? nameOf(l.task)} ${l.text}\n`);
  const href = URL.createObjectURL(new Blob(text, { type: "text/plain" }));
  Object.assign(document.createElement("a"), { href, download: "shoal.log" }).click();
  URL.revokeObjectURL(href);
}
