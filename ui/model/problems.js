/** Presents the problems that the manager reports. */
import { state } from "../api/state.js";

/** @param {ReportedProblem} p */
const concernsProxy = p => /^(proxy-|route-|renewal-|own-certificate-|certificate-missing)/.test(p.Code);

/** @param {ReportedProblem} p @returns {Problem} */
const shown = p => ({ tone: p.Severity === "critical" ? "bad" : "warn", title: p.Title, reason: p.Message, advice: p.Advice,
  href: p.ObjectID ? `#/${p.Kind}s/${p.ObjectID}` : concernsProxy(p) ? "#/routes" : "#/nodes",
  task: p.TaskID, trace: p.Reason === "not-listening" ? p.Name : "" });

/** @param {string} id Of a service or node. */
export const problemsOf = id => (state.problems?.Problems ?? []).filter(p => p.ObjectID === id).map(shown);

export const proxyProblems = () => (state.problems?.Problems ?? []).filter(concernsProxy).map(shown);

/**
 * Returns all problems, the critical ones first.
 * @returns {Problem[]}
 */
export function problems() {
  if (!state.problemsError) return (state.problems?.Problems ?? []).map(shown);
  return [{ tone: "bad", title: "This manager cannot report problems", reason: state.problemsError, href: "#/nodes",
    advice: "A manager without a quorum accepts no tokens. Run `shoal status` on it to see which managers are missing." }];
}
