/** The merged and followed log of a service or task. */
import { repeat, request } from "../api/client.js";
import { entries } from "../api/logs.js";
import { state } from "../api/state.js";
import { h } from "../lib/dom.js";
import { clock } from "../lib/format.js";
import { filter, redraw } from "../lib/route.js";
import { isLive, nodeName, taskName, tasksOf } from "../model/swarm.js";
import { button, filterInput } from "./widgets.js";

const TAIL = 200; // lines of each task, at the start
const QUERY = `follow=1&stdout=1&stderr=1&timestamps=1&details=1&tail=${TAIL}`;
const KEPT = 5000;
const SHOWN = 500;

/** @typedef {import("../api/logs.js").Entry & {name: string, key: number}} Line */

/** @param {Line} line */
const lineView = line => h("pre", { key: line.key }, line.time && h("time", { title: line.time }, clock(line.time)),
  line.task && h("a", { href: `#/tasks/${line.task}`, tabindex: -1 }, line.name),
  h(line.stderr ? "span.stderr" : "span", null, line.text));

/** @param {Line[]} lines */
function download(lines) {
  const href = URL.createObjectURL(new Blob(lines.map(l => `${l.time} ${l.name} ${l.text}\n`), { type: "text/plain" }));
  Object.assign(document.createElement("a"), { href, download: "shoal.log" }).click();
  URL.revokeObjectURL(href);
}

/**
 * Explains why tasks are missing from the log, which the stream does not say.
 * @param {Task[]} tasks
 */
function omissions(tasks) {
  const down = new Set(tasks.map(t => t.NodeID ?? "").filter(id => state.node.get(id)?.Status.State === "down"));
  const driver = tasks.filter(isLive).map(t => t.Spec.LogDriver).find(d => d?.Name === "none" || d?.Options?.["cache-disabled"] === "true");
  return [driver && `The log driver ${driver.Name} keeps no lines on the node.`,
    down.size > 0 && `The lines of nodes that are down are missing: ${[...down].slice(0, 10).map(nodeName).join(", ")}.`]
    .map(text => text && h("p.muted", null, text));
}

/**
 * Returns the view.
 * @param {"service" | "task"} kind @param {string} id @param {AbortSignal} signal
 */
export function logPanel(kind, id, signal) {
  /** @type {Line[]} */
  let lines = [];
  /** @type {Line[] | null} */
  let paused = null;
  /** @type {Map<string, string>} The time of each task's latest line, to skip what a reconnection repeats. */
  let seen = new Map();
  let key = 0;
  const stream = repeat(signal, async attempt => {
    const before = seen;
    const resumed = new Set();
    const response = await request("GET", `/${kind}s/${id}/logs?${QUERY}`, { signal: attempt });
    seen = new Map([...before].filter(([task]) => !task || state.task.has(task)));
    stream.error = "";
    for await (const batch of entries(response)) {
      for (const entry of batch) {
        const mark = entry.time || entry.text;
        const task = state.task.get(entry.task);
        const name = task ? taskName(task) : entry.task;
        const last = before.get(entry.task) ?? "";
        if (entry.task && last && mark > last && !resumed.has(entry.task)) {
          lines.push({ ...entry, key: key++, name, stderr: true, text: "[Lines are missing here: the page was hidden or disconnected.]" });
        }
        resumed.add(entry.task);
        if (mark <= last) continue;
        seen.set(entry.task, mark);
        lines.push({ ...entry, key: key++, name });
      }
      if (lines.length > KEPT) lines = lines.slice(-KEPT);
      redraw();
    }
  }, 3000);
  return () => {
    const matches = filter();
    const found = (paused ?? lines).filter(line => matches(line.name, line.text));
    return [
      h("div.row", null, filterInput("Filter lines"),
        h("button", { onclick: () => { paused = paused ? null : [...lines]; redraw(); } }, paused ? "Follow" : "Pause"),
        button("Download", () => download(found)),
        h("span.muted", null, found.length > SHOWN ? `Showing the last ${SHOWN} of ${found.length} lines.` : "")),
      stream.error && h("p.error", { role: "alert" }, `${stream.error} Retrying.`),
      omissions(kind === "service" ? tasksOf(id) : [state.task.get(id) ?? []].flat()),
      h("div.panel.log", { tabindex: 0, "aria-label": "Log" },
        h("div", null, found.length ? found.slice(-SHOWN).map(lineView) : h("p.muted", null, "There are no lines."))),
    ];
  };
}
