/** The proxy's access log, followed live. */
import { readLines, repeat, request } from "../api/client.js";
import { state } from "../api/state.js";
import { h } from "../lib/dom.js";
import { bytes, clock } from "../lib/format.js";
import { filter, redraw } from "../lib/route.js";
import { nameOf } from "../parts/loglines.js";
import { badge, button, filterInput, heading, nodeLink, panel, serviceLink, table } from "../parts/widgets.js";

/**
 * @typedef {{ID: number, Time: string, Client: string, Method: string, Host: string, Path: string, Status: number, Bytes: number,
 *   DurationMs: number, Error: string, ServiceID: string, Service: string, TaskID: string, NodeID: string, Node: string}} Exchange
 */

const TAIL = 200; // requests of each node, at the start
const KEPT = 1000;
const WARNINGS = 5;

/** @param {Exchange} exchange */
const status = ({ Status, Error }) => [
  Status > 0 && badge(Status >= 500 ? "bad" : Status >= 400 || Error ? "warn" : "good", String(Status)), Error && ` ${Error}`];

/** @type {Record<string, (exchange: Exchange) => import("../lib/dom.js").Content>} */
const COLUMNS = {
  Time: r => h("time", { datetime: r.Time, title: r.Time }, clock(r.Time)), Client: r => r.Client,
  Request: r => h("code", null, `${r.Method} ${r.Host}${r.Path}`), Status: status,
  Size: r => bytes(r.Bytes), Duration: r => `${r.DurationMs} ms`,
  Service: r => state.service.has(r.ServiceID) ? serviceLink(r.ServiceID) : r.Service,
  Task: r => r.TaskID && h("a", { href: `#/tasks/${r.TaskID}` }, nameOf(r.TaskID)), Node: r => nodeLink(r.NodeID),
};

/**
 * Shows the requests to the service with this ID, or all of them for "all".
 * @type {Page}
 */
export function requests(id, tab, signal) {
  const service = id === "all" ? "" : id;
  /** @type {Exchange[]} */
  let list = [];
  /** @type {Exchange[] | null} */
  let paused = null;
  /** @type {string[]} */
  let warnings = [];
  let key = 0;
  const stream = repeat(signal, async attempt => {
    const response = await request("GET", `/proxy/logs?follow=1&tail=${TAIL}&service=${encodeURIComponent(service)}`, { signal: attempt });
    [list, warnings, stream.error] = [[], [], ""];
    await readLines(response, item => {
      if (item.Warning) warnings = [...warnings.filter(text => text !== item.Warning), item.Warning].slice(-WARNINGS);
      else if (list.push({ ...item, ID: key++ }) > KEPT) list.shift();
      redraw();
    });
  }, 3000);
  return () => {
    const matches = filter();
    const found = (paused ?? list).filter(r => matches(r.Client, r.Method, r.Host + r.Path, String(r.Status), r.Error, r.Service, r.Node));
    return [
      heading(service ? `Requests to ${state.service.get(service)?.Spec.Name ?? service}` : "Requests", null,
        filterInput("Filter requests"), button(paused ? "Follow" : "Pause", () => { paused = paused ? null : [...list]; redraw(); })),
      stream.error && h("p.error", { role: "alert" }, `${stream.error} Retrying.`),
      ...warnings.map(text => h("p.notice.warn", null, `Warning: ${text}.`)),
      panel("", table(found.reverse(), list.length ? "No recent request matches." : "There are no requests.", COLUMNS)),
      h("p.muted", null, `This page starts with each node's last ${TAIL} requests, and keeps ${KEPT}. `,
        h("code", null, "shoal proxy logs"), " shows earlier ones.")];
  };
}
