/** Finds what is wrong in the swarm, why, and what to do about it. */
import { state } from "../api/state.js";
import { age, bytes, count, duration } from "../lib/format.js";
import { hasFailed, isLive, isRunning, nodeName, replicas } from "./swarm.js";

const SLOW_START_MS = 60000;
const RECENT_MS = 600000;
const FAILURES_IN_A_LOOP = 3;
const CERTIFICATE_LIFE_LEFT = 0.1; // nodes renew long before that

/** @type {[RegExp, string][]} */
const ADVICE = [
  [/insufficient resources/, "Lower the service's reservations, or add a node."],
  [/constraints|platform/, "Change the service's constraints, or give a node the labels that they require."],
  [/port.*in use/, "Publish another port, or run fewer replicas than there are nodes."],
  [/no suitable node/, "Add a node, or activate one that is paused or drained."],
  [/image|manifest|pull|registry/i, "Check the image's name, and the credentials for its registry."],
  [/unhealthy|health check/, "Open a failed task to see the output of its health check."],
  [/out of memory|\(137\)/i, "The process was killed. If it ran out of memory, raise the service's limit."],
  [/node .* is down/, "Bring the node back."],
];

/** @param {string} reason */
const adviceFor = reason => ADVICE.find(([pattern]) => pattern.test(reason))?.[1] ?? "Read the service's logs.";

/** @param {Task} task */
const failureText = task => `${task.Status.Err || task.Status.Message} (on ${nodeName(task.NodeID)})`;

/**
 * Returns "" while the missing tasks are simply starting, or a job is still at work.
 * @param {Task[]} tasks @param {Task | undefined} failed @param {boolean} job
 */
function whyMissing(tasks, failed, job) {
  const waiting = tasks.filter(task => isLive(task) && !isRunning(task));
  const blocked = waiting.find(task => task.Status.Err);
  const lost = waiting.find(task => task.Status.State === "running");
  const slow = waiting.find(task => age(task.CreatedAt) > SLOW_START_MS);
  if (blocked) return blocked.Status.Err ?? "";
  if (lost) return `A task's node ${nodeName(lost.NodeID)} is down.`;
  if (job && tasks.some(isRunning)) return "";
  if (failed && (!waiting.length || age(failed.UpdatedAt) < RECENT_MS)) return failureText(failed);
  if (slow) return `A task is still ${slow.Status.State} after ${duration(age(slow.CreatedAt))}: ${slow.Status.Message}`;
  return !job && !waiting.length && tasks.some(task => task.Status.State === "complete")
    ? "Its tasks have exited, and the restart policy does not replace them." : "";
}

/** @param {Service} service @returns {Problem[]} */
export function serviceProblems(service) {
  const { Name } = service.Spec;
  const { job, tasks, has, wants } = replicas(service);
  const failed = tasks.filter(hasFailed).sort((a, b) => b.Version.Index - a.Version.Index);
  const recent = failed.filter(task => age(task.UpdatedAt) < RECENT_MS);
  const update = service.UpdateStatus;
  const reason = has < wants ? whyMissing(tasks, failed[0], job) : "";
  const cause = failed.length ? failureText(failed[0]) : update?.Message ?? "";
  /** @type {Omit<Problem, "href">[]} */
  const found = [];
  if (update?.State.endsWith("paused")) {
    const rollback = update.State !== "paused";
    found.push({ tone: "bad", title: `The ${rollback ? "rollback" : "update"} of ${Name} is paused`, reason: cause,
      advice: rollback ? "Update the service with a specification that works." : "Roll back, or fix the cause and update again." });
  } else if (update?.State === "rollback_completed" && failed.length && age(update.StartedAt) < RECENT_MS) {
    found.push({ tone: "warn", title: `${Name} was rolled back`, reason: cause, advice: "Fix the cause before updating again." });
  }
  if (reason) {
    found.push({ tone: has || job ? "warn" : "bad", reason, advice: adviceFor(reason),
      title: job ? `Job ${Name} has not completed` : `${Name} runs ${has} of ${count(wants, "replica")}` });
  } else if (service.Spec.Mode.Global && !tasks.length && age(service.UpdatedAt) > SLOW_START_MS) {
    found.push({ tone: "warn", title: `${Name} runs on no node`, reason: "No active node meets its constraints.",
      advice: adviceFor("constraints") });
  } else if (!job && !found.length && recent.length >= FAILURES_IN_A_LOOP) {
    found.push({ tone: "warn", title: `Tasks of ${Name} keep failing`, reason: cause, advice: adviceFor(cause) });
  }
  return found.map(problem => ({ ...problem, href: `#/services/${service.ID}` }));
}

/**
 * Returns when a certificate expires, if that is soon, or else "".
 * @param {Validity | undefined} validity
 */
function expiry({ NotBefore = "", NotAfter = "" } = {}) {
  const left = -age(NotAfter);
  if (!(left < CERTIFICATE_LIFE_LEFT * (Date.parse(NotAfter) - Date.parse(NotBefore)))) return "";
  return left > 0 ? `It expires in ${duration(left)}.` : "It has expired.";
}

/** @param {SwarmNode} node @returns {Problem[]} */
export function nodeProblems(node) {
  const name = nodeName(node.ID);
  const host = state.usage.get(node.ID)?.Host;
  const pressure = node.Description?.DiskPressure;
  /** @type {Omit<Problem, "href">[]} */
  const found = [];
  if (node.Status.State === "down") {
    found.push({ tone: "bad", title: `Node ${name} is down`, reason: node.Status.Message || "It sends no heartbeats.",
      advice: "Check the host and its daemon. If it is gone for good, remove it with `shoal node rm`." });
  } else if (node.Description?.DiskUnwritable) {
    found.push({ tone: "bad", title: `The disk of ${name} is unwritable`,
      reason: `Its data root ${pressure === "inodes" ? "has no free inodes" : "is read-only"}, so it gets no new tasks.`,
      advice: "Run `shoal info` on the node, which says what to do." });
  } else if (pressure) {
    found.push({ tone: "warn", title: `The disk of ${name} is nearly full`,
      reason: `Its data root is short of ${pressure}${host ? `; ${bytes(host.DiskAvailableBytes)} are free` : ""}.`,
      advice: "Run `shoal system df` on the node, and remove what is not needed." });
  }
  if (expiry(host?.Certificate)) {
    found.push({ tone: "warn", title: `The certificate of ${name} was not renewed`, reason: expiry(host?.Certificate),
      advice: "Run `shoal info` on the node to see why." });
  }
  return found.map(problem => ({ ...problem, href: `#/nodes/${node.ID}` }));
}

/** @returns {Problem[]} */
function swarmProblems() {
  const managers = [...state.managers.values()];
  const lost = managers.filter(node => node.ManagerStatus?.Reachability === "unreachable");
  const spare = managers.length - lost.length - (Math.floor(managers.length / 2) + 1);
  const root = expiry(state.usage.get(managers.find(node => node.ManagerStatus?.Leader)?.ID ?? "")?.Host?.RootCertificate);
  /** @type {Omit<Problem, "href">[]} */
  const found = state.warnings.map(text => ({ tone: "warn", title: "This manager has a warning",
    reason: text.replace(/^WARNING: /, ""), advice: "" }));
  if (state.failure?.status === 503) {
    found.push({ tone: "bad", title: "This manager cannot serve the swarm", reason: state.failure.message,
      advice: "Tasks keep running. If the quorum is lost, bring managers back, or run `shoal swarm recover`." });
  } else if (lost.length) {
    found.push({ tone: spare > 0 ? "warn" : "bad", advice: "Bring them back, or demote them and promote other nodes.",
      title: spare > 0 ? "Some managers are unreachable" : "One more manager failure loses the quorum",
      reason: `Unreachable: ${lost.map(node => nodeName(node.ID)).join(", ")}.` });
  }
  if (root) {
    found.push({ tone: "bad", title: "The swarm's root certificate needs replacing", reason: root,
      advice: "Run `shoal swarm ca --rotate`." });
  }
  return found.map(problem => ({ ...problem, href: "#/nodes" }));
}

/** Returns all problems, the critical ones first. */
export function problems() {
  const all = [...swarmProblems(), ...[...state.node.values()].flatMap(nodeProblems),
    ...[...state.service.values()].flatMap(serviceProblems)];
  return [...all.filter(problem => problem.tone === "bad"), ...all.filter(problem => problem.tone !== "bad")];
}
