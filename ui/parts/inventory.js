/** A node's containers, images and volumes. The node reads its disk to measure them, so they are loaded only on request. */
import { get } from "../api/client.js";
import { state } from "../api/state.js";
import { h } from "../lib/dom.js";
import { buildName, bytes, clock, count, errorText, imageName, sortedBy } from "../lib/format.js";
import { filter, redraw } from "../lib/route.js";
import { taskName } from "../model/swarm.js";
import { ago, badge, empty, filterInput, panel, table } from "./widgets.js";

/**
 * @typedef {{Id: string, Names: string[], Image: string, ImageID: string, State: string, Status: string, Labels?: Labels,
 *   SizeRw?: number, Mounts?: {Type: string, Name?: string}[]}} Container
 * @typedef {{Id: string, RepoTags?: string[], RepoDigests?: string[], Created: number, Size: number, SharedSize: number}} Image
 * @typedef {{Name: string, Driver: string, CreatedAt?: string, UsageData?: {Size: number}}} Volume
 * @typedef {{containers: Container[], images: Image[], volumes: Volume[], layers: number, warnings: string[], time: number}} Inventory
 */

const USERS = 5; // that a row names

/** @param {number} [n] Negative if it was not measured. */
const size = (n = -1) => bytes(n < 0 ? undefined : n);
/** @param {number[]} sizes */
const total = sizes => bytes(sizes.reduce((sum, n) => sum + Math.max(n, 0), 0));
/** @param {string} text */
const name = text => h("span.name", null, text);
/** @param {Container} c */
const volumesOf = c => (c.Mounts ?? []).flatMap(mount => mount.Type === "volume" && mount.Name || []);
/** @param {Image} image */
const namesOf = ({ RepoTags, RepoDigests }) => RepoTags?.length ? RepoTags : RepoDigests?.map(digest => digest.split("@")[0]) ?? [];

/** @param {Container} c */
function containerLink(c) {
  const task = state.task.get(c.Labels?.["com.docker.swarm.task.id"] ?? "");
  return task ? h("a", { href: `#/tasks/${task.ID}` }, taskName(task)) : name(c.Names[0].slice(1));
}

/** @param {Container[]} users */
const usedBy = users => !users.length ? h("span.muted", null, "No container") : [
  ...users.slice(0, USERS).map(c => h("div", null, containerLink(c), c.State !== "running" && h("span.muted", null, ` (${c.State})`))),
  users.length > USERS && `and ${users.length - USERS} more`];

/** @type {Record<string, (all: Inventory, matches: ReturnType<typeof filter>) => import("../lib/dom.js").View>} */
const PANELS = {
  containers: ({ containers }, matches) => panel(
    `${count(containers.length, "container")}, ${total(containers.map(c => c.SizeRw ?? 0))}`,
    table(containers.filter(c => matches(...c.Names, c.Image, c.State, ...volumesOf(c))), "There are no such containers.", {
      Container: containerLink, State: c => badge(c.State === "running" ? "good" : "idle", c.State), Status: c => c.Status,
      Image: c => h("code", null, imageName(c.Image)), "Own size": c => size(c.SizeRw ?? 0),
      Volumes: c => volumesOf(c).map(volume => h("div", null, name(volume))), ID: c => h("code", null, c.Id.slice(0, 12)),
    })),
  images: ({ containers, images, layers }, matches) => panel(`${count(images.length, "image")}, ${size(layers)}`,
    table(images.filter(i => matches(...namesOf(i), buildName(i.Id))), "There are no such images.", {
      Image: i => namesOf(i).length ? namesOf(i).map(text => h("pre", null, text)) : h("span.muted", null, "No name"),
      Size: i => size(i.Size), Shared: i => size(i.SharedSize), "Used by": i => usedBy(containers.filter(c => c.ImageID === i.Id)),
      Created: i => i.Created > 0 && ago(new Date(i.Created * 1000).toISOString()), ID: i => h("code", null, buildName(i.Id)),
    })),
  volumes: ({ containers, volumes }, matches) => panel(
    `${count(volumes.length, "volume")}, ${total(volumes.map(v => v.UsageData?.Size ?? 0))}`,
    table(volumes.filter(v => matches(v.Name, v.Driver)), "There are no such volumes.", {
      Volume: v => name(v.Name), Size: v => size(v.UsageData?.Size),
      "Used by": v => usedBy(containers.filter(c => volumesOf(c).includes(v.Name))),
      Driver: v => v.Driver, Created: v => v.CreatedAt && ago(v.CreatedAt),
    })),
};

/**
 * Returns running containers first, and the largest images and volumes first.
 * @param {string} node @param {string} kind @param {AbortSignal} signal @returns {Promise<Inventory>}
 */
async function read(node, kind, signal) {
  /** @type {{Containers?: Container[], Images?: Image[], Volumes?: Volume[], LayersSize?: number, Warnings?: string[]}[]} */
  const [usage, listed] = await Promise.all([get(`/nodes/${node}/df?type=container&type=${kind.slice(0, -1)}`, signal),
    kind === "volumes" ? get(`/nodes/${node}/volumes`, signal) : {}]); // only this list has the volumes of plugins
  const volumes = new Map([...listed.Volumes ?? [], ...usage.Volumes ?? []].map(volume => [volume.Name, volume]));
  return {
    containers: sortedBy(usage.Containers ?? [], c => `${c.State !== "running"} ${c.Names[0]}`),
    images: (usage.Images ?? []).sort((a, b) => b.Size - a.Size),
    volumes: [...volumes.values()].sort((a, b) => (b.UsageData?.Size ?? -1) - (a.UsageData?.Size ?? -1)),
    layers: usage.LayersSize ?? 0, warnings: listed.Warnings ?? [], time: Date.now(),
  };
}

/**
 * Returns the view.
 * @param {string} node @param {string} kind "containers", "images" or "volumes". @param {AbortSignal} signal
 */
export function inventoryPanel(node, kind, signal) {
  /** @type {Inventory | null} */
  let inventory = null;
  let busy = false;
  let error = "";

  async function load() {
    if (busy) return;
    busy = true;
    redraw();
    error = await read(node, kind, signal).then(result => { inventory = result; return ""; }, errorText);
    busy = false;
    redraw();
  }

  load();
  return () => [
    h("div.row", null, filterInput(`Filter ${kind}`), h("button", { onclick: load }, "Refresh"),
      h("span.muted", { role: "status" }, inventory && (busy ? "Measuring…" : `Measured at ${clock(inventory.time)}`))),
    error && h("p.notice.bad", { role: "alert" }, error), inventory?.warnings.map(text => h("p.notice.warn", null, text)),
    inventory ? PANELS[kind](inventory, filter()) : busy && panel("", empty("Measuring…"))];
}
