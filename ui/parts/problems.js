/** The list of problems. */
import { request } from "../api/client.js";
import { may, state } from "../api/state.js";
import { h } from "../lib/dom.js";
import { count } from "../lib/format.js";
import { ask } from "./dialog.js";
import { badge, button, firstOf, panel } from "./widgets.js";

const PROBLEMS = 8;

/** @param {string} name Of a service. */
function trace(name) {
  const title = `Trace connections to ${name}`;
  ask({ title, action: "Trace", body: h("p", null, "This checks each hop from this manager to the service's tasks."),
    async run() {
      /** @type {{Verdict: string, Ways: {Title: string, Hops: {State: string, Text: string, Advice?: string}[]}[]}} */
      const report = await (await request("POST", `/networks/trace?target=${encodeURIComponent(name)}`)).json();
      return { title, body: [h("p", null, `Result: ${report.Verdict}`), ...report.Ways.flatMap(way =>
        way.Hops.filter(hop => hop.State === "failed").map(hop => h("div", null,
          h("h3", null, way.Title), h("p", null, hop.Text), h("p.muted", null, hop.Advice))))] };
    } });
}

/** @param {Problem} p */
const item = p => h("li.problem", null,
  badge(p.tone, p.tone === "bad" ? "Critical" : "Warning"), h("h3", null, h("a", { href: p.href }, p.title)),
  h("p", null, p.reason, " ", state.task.has(p.task ?? "") && h("a", { href: `#/tasks/${p.task}` }, "Show task")),
  h("p.muted", null, p.advice.split("`").map((text, i) => i % 2 ? h("code", null, text) : text)),
  p.trace && may.administer() && h("p", null, button("Trace", () => trace(p.trace ?? ""))));

/** @param {Problem[]} problems @param {number} [omitted] How many more the manager has counted. */
export function problemPanel(problems, omitted = 0) {
  const { shown, rest } = firstOf(problems, PROBLEMS);
  const title = count(problems.length + omitted, "problem") + (omitted ? `, of which ${problems.length} are listed` : "");
  return problems.length > 0 && panel(title, h("ul", null, shown.map(item)), rest);
}
