/** The backup repository, and all slots that have backups or a standby. */
import { get, repeat } from "../api/client.js";
import { may, state } from "../api/state.js";
import { h } from "../lib/dom.js";
import { filter } from "../lib/route.js";
import { failure, slotName, slotTable } from "../parts/slots.js";
import { ago, empty, facts, filterInput, heading, panel } from "../parts/widgets.js";

/** @typedef {{SucceededAt?: string, Error?: string}} Run */
/** @typedef {Run & {Damage?: string, MissingSnapshots?: string[], AllDataReadAt?: string}} Check */
/**
 * @typedef {{Repository: {Location: string}, SwarmState: Run, Prune: Run, PrunedAt?: string, Check?: Check,
 *   AppendOnly?: boolean}} Status
 */

const BACKUPS_MS = 3000;

/** @param {Run} run */
const outcome = ({ SucceededAt, Error }) =>
  [SucceededAt ? ago(SucceededAt) : "Never", failure(Error && `The latest attempt failed: ${Error}`)];

/** @param {Check} check */
const findings = check => [...outcome(check), failure(check.Damage && `The repository is damaged: ${check.Damage}`),
  failure(check.MissingSnapshots && `The latest check missed ${check.MissingSnapshots.length} of the latest snapshots`)];

/** @param {Status | null} status */
const repository = status => !status
  ? h("p.padded", null, "Backups are not enabled. Set a repository with ", h("code", null, "shoal backup enable"), ".")
  : facts({ Location: h("code", null, status.Repository.Location), "Swarm state backed up": outcome(status.SwarmState),
    "Retention applied": status.AppendOnly ? "Left to the owner (append-only)" : outcome(status.Prune),
    "Space freed": outcome({ SucceededAt: status.PrunedAt }), "Check passed": findings(status.Check ?? {}),
    "All data read": outcome({ SucceededAt: status.Check?.AllDataReadAt }) });

/** @param {Slot} slot Its service may have been removed. */
const slotLink = slot => state.service.has(slot.ServiceID) ? h("a", { href: `#/services/${slot.ServiceID}` }, slotName(slot))
  : slotName(slot);

/** @type {Page} */
export function backups(id, tab, signal) {
  if (!may.administer()) return () => [heading("Backups"), panel("", empty("Only admins can see the backup repository."))];
  /** @type {[Status | null, Slot[]] | undefined} */
  let loaded;
  const loop = repeat(signal, async attempt => {
    loaded = await Promise.all([get("/backup", attempt).catch(error => error.status === 404 ? null : Promise.reject(error)),
      get("/slots", attempt)]);
  }, BACKUPS_MS);
  return () => {
    const matches = filter();
    const slots = loaded?.[1].filter(slot => slot.Backup || slot.Standby) ?? [];
    return [heading("Backups", null, filterInput("Filter slots")), loop.error && h("p.error", { role: "alert" }, loop.error),
      panel("Repository", loaded ? repository(loaded[0]) : empty("Loading…")),
      loaded && panel("Protected slots", slotTable(slots.filter(slot => matches(slotName(slot), slot.Stack)),
        slots.length ? "No slot matches." : "No slot has backups or a standby.", { Slot: slotLink }))];
  };
}
