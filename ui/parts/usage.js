/** Graphs of CPU and memory usage. */
import { get, repeat } from "../api/client.js";
import { USAGE_MS } from "../api/state.js";
import { h } from "../lib/dom.js";
import { bytes, clock, cpu } from "../lib/format.js";
import { empty } from "./widgets.js";

const GAP = 3; // a line is interrupted where samples are this many times further apart than usual

/**
 * @param {string} title @param {Sample[]} samples @param {"NanoCPUs" | "MemoryBytes"} field
 * @param {(n: number | undefined) => string} format @param {Usage | undefined} usage
 */
function chart(title, samples, field, format, usage) {
  const points = samples.filter(s => s[field] !== undefined).map(s => ({ t: Date.parse(s.Time), v: s[field] ?? 0 }));
  const limit = field === "NanoCPUs" ? usage?.MaxNanoCPUs : usage?.MaxMemoryBytes;
  const header = h("header", null, h("h2", null, title),
    h("span", null, format(usage?.Current?.[field]), limit ? h("span.muted", null, ` of ${format(limit)}`) : null));
  if (points.length < 2) return h("section.panel", null, header, empty("There are too few samples for a graph."));

  const [first, last] = [points[0].t, points[points.length - 1].t];
  const peak = Math.max(...points.map(p => p.v));
  const top = Math.max(1.15 * peak, field === "NanoCPUs" ? 1e7 : 1);
  const steps = points.slice(1).map((p, i) => p.t - points[i].t).sort((a, b) => a - b);
  const usual = Math.max(1000, steps[steps.length >> 1]);
  /** @type {number[][][]} */
  const runs = [];
  points.forEach((p, i) => {
    if (!i || p.t - points[i - 1].t > GAP * usual) runs.push([]);
    runs[runs.length - 1].push([100 * (p.t - first) / (last - first || 1), 100 - 100 * p.v / top]);
  });
  const lines = runs.map(run => `M${run.join("L")}`);
  const areas = runs.map((run, i) => `${lines[i]}V100H${run[0][0]}Z`);
  return h("section.panel", null, header, h("figure.chart.padded", null,
    h("svg", { viewBox: "0 0 100 100", preserveAspectRatio: "none", role: "img", "aria-label": `${title} over time` },
      h("path.grid", { d: `M0,${100 - 100 * peak / top}H100` }),
      h("path.area", { d: areas.join("") }), h("path.curve", { d: lines.join("") })),
    h("figcaption.axis", null, [clock(first), `peak ${format(peak)}`, clock(last)].map(text => h("span", null, text)))));
}

/**
 * Follows an object's usage, and returns the view of it.
 * @param {string} path @param {AbortSignal} signal
 */
export function usageCharts(path, signal) {
  /** @type {Usage | undefined} */
  let usage;
  repeat(signal, async () => { usage = await get(`/usage/${path}`); }, USAGE_MS);
  return () => h("div.columns", null, chart("CPU", usage?.History ?? [], "NanoCPUs", cpu, usage),
    chart("Memory", usage?.History ?? [], "MemoryBytes", bytes, usage));
}
