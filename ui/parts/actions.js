/** The buttons that change services and nodes. The daemon checks every permission again. */
import { ApiError, getExact, request } from "../api/client.js";
import { may } from "../api/state.js";
import { h } from "../lib/dom.js";
import { count, duration } from "../lib/format.js";
import { differences } from "../model/diff.js";
import { isLive, nodeName, replicas, tasksOf } from "../model/swarm.js";
import { ask, field } from "./dialog.js";
import { button, changeTable, facts } from "./widgets.js";

const ATTEMPTS = 5;
/** @param {string} content */
const text = content => h("p", null, content);

/**
 * Reads an object, changes its specification and writes it back, again if it has changed in between.
 * @param {string} path @param {(spec: any) => void} change
 */
async function update(path, change, query = "") {
  for (let attempt = 1; ; attempt++) {
    const { Spec, Version } = await getExact(path);
    change(Spec);
    try {
      return await request("POST", `${path}/update?version=${Version.Index}${query}`, { body: Spec });
    } catch (error) {
      if (attempt === ATTEMPTS || !(error instanceof ApiError && error.message.includes("out of sequence"))) throw error;
    }
  }
}

/**
 * Shows the plan, and applies it only if it is still current.
 * @param {string} path @param {string} image
 */
async function planImage(path, image) {
  /** @type {Service} */
  const { Spec, Version } = await getExact(path);
  const before = Spec.TaskTemplate.ContainerSpec.Image;
  Spec.TaskTemplate.ContainerSpec.Image = image;
  /** @type {Plan} */
  const plan = await (await request("POST", `${path}/plan?version=${Version.Index}`, { body: Spec })).json();
  const [effect] = plan.Services;
  ask({ title: `Update ${Spec.Name}?`, action: "Update",
    body: [changeTable([{ path: "Image", before, after: image }]), facts({
      Replaces: count(effect.Replace, "task"), Creates: effect.Create && count(effect.Create, "task"),
      Removes: effect.Remove && count(effect.Remove, "task"), Keeps: effect.Stay && count(effect.Stay, "task"),
      "Without a node": effect.Waiting && `${count(effect.Waiting, "task")}: ${effect.Tasks?.find(t => t.Err)?.Err ?? ""}`,
      "Takes at least": duration(plan.Duration / 1e6) })],
    run: () => request("POST", `${path}/update?version=${Version.Index}&check=${plan.Index}`, { body: Spec }) });
}

/** @param {Service} service */
export function serviceActions(service) {
  const { Name, Mode, TaskTemplate } = service.Spec;
  const { job, wants } = replicas(service);
  const path = `/services/${service.ID}`;
  return may.deploy() && [
    Mode.Replicated && button("Scale", () => ask({ title: `Scale ${Name}`, action: "Scale",
      body: field("Replicas", { type: "number", min: 0, required: true, value: wants }),
      run: value => update(path, spec => { spec.Mode.Replicated.Replicas = Number(value); }) })),
    button("Change image", () => ask({ title: `Change the image of ${Name}`, action: "Show plan",
      body: field("Image", { required: true, value: TaskTemplate.ContainerSpec.Image }),
      run: value => planImage(path, value.trim()) })),
    button(job ? "Run again" : "Restart", () => ask({ title: job ? `Run ${Name} again?` : `Restart ${Name}?`,
      action: job ? "Run" : "Restart", body: text(job ? "This starts a new run of the job."
        : `This replaces ${count(wants, "task")}, following the service's update settings.`),
      run: () => update(path, spec => { spec.TaskTemplate.ForceUpdate = (spec.TaskTemplate.ForceUpdate ?? 0) + 1; }) })),
    // A rollback must not undo a later update that the user has not seen.
    service.PreviousSpec && button("Roll back", () => ask({ title: `Roll back ${Name}?`, action: "Roll back",
      body: changeTable(differences(service.Spec, service.PreviousSpec)),
      run: () => update(path, spec => {
        if (differences(spec, service.Spec).some(d => d.before !== undefined && d.after !== undefined)) {
          throw new Error("The service has changed meanwhile. Close this dialog and check again.");
        }
      }, "&rollback=previous") })),
    Mode.Replicated && button("Rebalance", () => ask({ title: `Rebalance ${Name}?`, action: "Rebalance",
      body: text("This moves tasks until they are spread evenly. Each replacement starts before the old task stops."),
      run: () => request("POST", `${path}/rebalance`) })),
    button("Remove", () => ask({ title: `Remove service ${Name}?`, action: "Remove", danger: true,
      body: text("Its tasks stop, and their logs are deleted. This cannot be undone."),
      run: () => request("DELETE", path).then(() => { location.hash = "#/services"; }) }), "danger"),
  ];
}

/**
 * Applies only the user's edits, so that concurrent ones remain.
 * @param {Labels} before @param {string} edited
 */
function labelEdit(before, edited) {
  const after = new Map(edited.split("\n").map(line => line.trim()).filter(Boolean).map(line => {
    const [key, ...value] = line.split("=");
    if (!key) throw new Error(`The label "${line}" has no name. Write NAME=VALUE.`);
    return [key.trim(), value.join("=").trim()];
  }));
  return (/** @type {NodeSpec} */ spec) => {
    const kept = Object.entries(spec.Labels ?? {}).filter(([key]) => after.has(key) || !Object.hasOwn(before, key));
    spec.Labels = Object.fromEntries([...kept, ...[...after].filter(([key, value]) => before[key] !== value)]);
  };
}

/** @param {SwarmNode} node */
export function nodeActions(node) {
  const name = nodeName(node.ID);
  const path = `/nodes/${node.ID}`;
  const labels = node.Spec.Labels ?? {};
  /** @param {string} action @param {string} availability @param {string} effect */
  const change = (action, availability, effect) => node.Spec.Availability !== availability &&
    button(action, () => ask({ title: `${action} node ${name}?`, action, body: text(effect), danger: availability === "drain",
      run: () => update(path, spec => { spec.Availability = availability; }) }));
  return may.administer() && [
    change("Activate", "active", "It gets new tasks again. Running tasks move to it only when you rebalance."),
    change("Pause", "pause", "Its tasks keep running, but it gets no new ones."),
    change("Drain", "drain", `This stops ${count(tasksOf(node.ID).filter(isLive).length, "task")}, which other nodes replace.`),
    button("Edit labels", () => ask({ title: `Labels of node ${name}`, action: "Save",
      body: [field("One NAME=VALUE on each line", { rows: 6, value: Object.entries(labels).map(l => l.join("=")).join("\n") }, "textarea"),
        h("p.muted", null, "Tasks whose constraints no longer match will be stopped.")],
      run: async value => update(path, labelEdit(labels, value)) })),
  ];
}
