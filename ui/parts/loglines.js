/** Showing and saving log lines. */
import { state } from "../api/state.js";
import { h } from "../lib/dom.js";
import { clock } from "../lib/format.js";
import { taskName } from "../model/swarm.js";

/** @typedef {import("../api/logs.js").Entry & {name: string, key: number}} Line */

const isoDate = new Intl.DateTimeFormat("sv"); // YYYY-MM-DD in the local time zone

/** @param {string} time */
export const dateTime = time => `${isoDate.format(new Date(time))} ${clock(time)}`;

/** @param {string} id Of a task, which may have been removed. */
export function nameOf(id) {
  const task = state.task.get(id);
  return task ? taskName(task) : id;
}

/** @param {Line[]} lines @param {string} whenEmpty @param {(time: string) => string} formatTime */
export function logView(lines, whenEmpty, formatTime = clock) {
  /** @param {Line} line */
  const row = line => h("pre", { key: line.key }, line.time && h("time", { title: line.time }, formatTime(line.time)),
    line.task && h("a", { href: `#/tasks/${line.task}`, tabindex: -1 }, line.name),
    h(line.stderr ? "span.stderr" : "span", null, line.text));
  return h("section.panel.log", { tabindex: 0, "aria-label": "Log" },
    h("div", null, lines.length ? lines.map(row) : h("p.muted", null, whenEmpty)));
}

/** @param {Line[]} lines */
export function download(lines) {
  const href = URL.createObjectURL(new Blob(lines.map(l => `${l.time} ${l.name} ${l.text}\n`), { type: "text/plain" }));
  Object.assign(document.createElement("a"), { href, download: "shoal.log" }).click();
  URL.revokeObjectURL(href);
}
