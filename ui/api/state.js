/**
 * A copy of the swarm's state, which follows GET /watch.
 *
 * The watch has only stored state, and is silent without a quorum. So the managers' status is requested periodically,
 * which also shows whether the copy is current. Usage samples are requested as often as they change.
 */
import { errorText } from "../lib/format.js";
import { redraw } from "../lib/route.js";
import { ApiError, filters, get, readLines, repeat, request, sleep, timeout } from "./client.js";

const STATUS_MS = 3000;
const PROBLEMS_MS = 400;
const STATUS_TIMEOUT_MS = 8000;
export const USAGE_MS = 10000;
const DEFAULTS_MS = 30000;
const TASKS_MAX = 200000;

export const state = {
  /** @type {Map<string, Service>} */ service: new Map(),
  /** @type {Map<string, Task>} */ task: new Map(),
  /** @type {Map<string, SwarmNode>} */ node: new Map(),
  /** @type {Map<string, Named>} */ network: new Map(),
  /** @type {Map<string, Named>} */ secret: new Map(),
  /** @type {Map<string, Named>} */ config: new Map(),
  /** @type {Map<string, SwarmNode>} */ managers: new Map(),
  /** @type {Map<string, Usage>} */ usage: new Map(),
  /** @type {{Problems: ReportedProblem[], Omitted: number} | null} */ problems: null,
  /** Why the latest request for the problems failed. */ problemsError: "",
  /** The swarm's default for shoal.publish.on. */ publishOn: "",
  /** @type {Identity} */ identity: { Role: "read" },
  /** @type {ApiError | null} Why the latest request for the managers' status failed. */ failure: null,
  /** When the copy was last known to be current. */ confirmed: 0,
  /** Whether the objects have been listed. */ loaded: false,
  /** Counts the changes to the objects. */ revision: 0,
  watching: false,
  watch: { error: "", interrupt: () => {} },
};

/** @typedef {"service" | "task" | "node" | "network" | "secret" | "config"} Kind */
/** @type {Kind[]} */
const KINDS = ["service", "task", "node", "network", "secret", "config"];
/** @type {Record<string, number>} The version of each kind's list. */
const listed = {};
let version = 0;

/** @param {Kind} kind @param {any} o */
function store(kind, o) {
  if (kind === "network") {
    const { Id, Name, Created, Scope, Ingress } = /** @type {Network} */ (o);
    if (Scope === "swarm") state.network.set(Id, { ID: Id, Name, CreatedAt: Created, Builtin: Ingress });
  } else if (kind === "secret" || kind === "config") {
    const { ID, Spec, CreatedAt } = /** @type {StoredFile} */ (o);
    state[kind].set(ID, { ID, Name: Spec.Name, CreatedAt, Stack: Spec.Labels?.["com.docker.stack.namespace"] });
  } else {
    state[kind].set(o.ID, o);
    if (kind === "node" && o.Status.State === "down") state.usage.delete(o.ID);
  }
}

/** @param {number[]} replicas Of each service. */
function checkSize(replicas) {
  if (replicas.reduce((sum, n) => sum + n, 0) <= TASKS_MAX) return;
  version = 0;
  throw new Error(`The web UI shows at most ${TASKS_MAX} tasks. Use a token that is limited to some stacks.`);
}

/** @param {AbortSignal} signal */
async function listAll(signal) {
  /** @type {{ServiceStatus: {DesiredTasks: number}}[]} */
  const sizes = await get("/services?status=true", signal);
  checkSize(sizes.map(s => s.ServiceStatus.DesiredTasks));
  const lists = await Promise.all(KINDS.map(async kind => {
    const response = await request("GET", `/${kind}s`, { signal });
    return { kind, version: Number(response.headers.get("X-Shoal-Version")), objects: await response.json() };
  }));
  for (const list of lists) {
    state[list.kind].clear();
    listed[list.kind] = list.version;
    for (const o of list.objects) store(list.kind, o);
  }
  version = Math.min(...Object.values(listed));
  state.revision++;
  state.loaded = true;
}

/** @param {{version: number, action: string, kind?: Kind, id: string, last?: boolean, object: any}} line */
function apply(line) {
  if (line.kind && line.version > listed[line.kind]) {
    if (line.action === "remove") state[line.kind].delete(line.id);
    else store(line.kind, line.object);
    state.revision++;
  }
  if (line.kind === "service") checkSize([...state.service.values()].map(s => s.Spec.Mode.Replicated?.Replicas ?? 0));
  if (line.last || line.action === "progress") version = line.version;
  redraw();
}

/** @param {AbortSignal} signal */
async function watch(signal) {
  try {
    if (!version) await listAll(signal);
    const response = await request("GET", `/watch?from=${version}&heartbeat=1`, { signal });
    state.watching = true;
    state.confirmed = state.confirmed || Date.now();
    await readLines(response, apply);
  } catch (error) {
    // The history is gone, or the swarm was restored to an earlier version.
    if (error instanceof ApiError && [400, 410].includes(error.status)) version = 0;
    throw error;
  } finally {
    state.watching = false;
  }
}

async function readStatus() {
  try {
    /** @type {SwarmNode[]} */
    const managers = await get(`/nodes?${filters({ role: "manager" })}`, timeout(STATUS_TIMEOUT_MS));
    state.managers = new Map(managers.map(node => [node.ID, node]));
    if (state.failure) state.watch.interrupt(); // its connection may have died silently
    state.failure = null;
    if (state.watching) state.confirmed = Date.now();
  } catch (error) {
    state.failure = error instanceof ApiError ? error : new ApiError(0, "The daemon does not respond.");
  }
}

async function readUsage() {
  const [nodes, services] = await Promise.all(["/usage/nodes", "/usage/services"].map(path => get(path)));
  state.usage = new Map([...nodes, ...services].map(usage => [usage.ID, usage]));
}

/** Scoped tokens cannot read /swarm. */
async function readDefaults() {
  state.publishOn = (await get("/info")).Swarm?.Cluster?.Spec?.ServiceDefaults?.PublishOn ?? "";
}

/**
 * Reads the problems, and waits until they may have changed.
 * @param {AbortSignal} signal
 */
async function readProblems(signal) {
  const { revision } = state;
  try {
    Object.assign(state, { problems: await get("/problems"), problemsError: "" });
  } catch (error) {
    Object.assign(state, { problems: null, problemsError: errorText(error) });
  }
  redraw();
  for (let ms = 0; ms < STATUS_MS && revision === state.revision && !signal.aborted; ms += PROBLEMS_MS) await sleep(PROBLEMS_MS);
}

/** Drops everything, because the next user may be allowed to see less or more. */
export function forget() {
  for (const kind of [...KINDS, .../** @type {const} */ (["managers", "usage"])]) state[kind].clear();
  Object.assign(state, { problems: null, problemsError: "", failure: null, confirmed: 0, loaded: false,
    revision: state.revision + 1 });
  version = 0;
}

/** @param {AbortSignal} signal */
export function follow(signal) {
  state.watch = repeat(signal, watch);
  repeat(signal, readStatus, STATUS_MS);
  repeat(signal, readProblems, PROBLEMS_MS);
  repeat(signal, readUsage, USAGE_MS);
  repeat(signal, readDefaults, DEFAULTS_MS);
}

/** Returns why the copy may be out of date, or "". */
export function staleness() {
  return state.failure?.message || (state.watching ? "" : state.watch.error || "Reconnecting.");
}

export const may = {
  deploy: () => state.identity.Role !== "read",
  administer: () => state.identity.Role === "admin",
};
