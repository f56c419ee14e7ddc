/** The backup repository, and all slots that have backups or a standby. */
import { get, repeat } from "../api/client.js";
import { may, state } from "../api/state.js";
import { h } from "../lib/dom.js";
import { filter } from "../lib/route.js";
import { problems } from "../model/problems.js";
import { problemPanel } from "../parts/problems.js";
import { readRepository, repositoryPanel } from "../parts/repository.js";
import { backupActions, slotName, slotTable } from "../parts/slots.js";
import { empty, filterInput, heading, panel } from "../parts/widgets.js";

const BACKUPS_MS = 3000;
const NO_SLOTS = "No slot has backups or a standby. With a repository, every service that stores data is backed up daily.";

/** @param {Slot} slot Its service may have been removed. */
const slotLink = slot => state.service.has(slot.ServiceID) ? h("a", { href: `#/services/${slot.ServiceID}` }, slotName(slot))
  : slotName(slot);

/** @type {Page} */
export function backups(id, tab, signal) {
  if (!may.administer()) return () => [heading("Backups"), panel("", empty("Only admins can see the backup repository."))];
  /** @type {[RepositoryStatus | null, Slot[]] | undefined} */
  let loaded;
  const loop = repeat(signal, async attempt => {
    loaded = await Promise.all([readRepository(attempt), get("/slots", attempt)]);
  }, BACKUPS_MS);
  const changed = () => loop.interrupt();
  return () => {
    const matches = filter();
    const slots = loaded?.[1].filter(slot => slot.Backup || slot.Standby) ?? [];
    return [heading("Backups", null, filterInput("Filter slots")), loop.error && h("p.error", { role: "alert" }, loop.error),
      problemPanel(problems().filter(p => p.href === "#/backups")),
      loaded ? repositoryPanel(loaded[0], changed) : panel("Repository", empty("Loading…")),
      loaded && panel("Protected slots", slotTable(slots.filter(slot => matches(slotName(slot), slot.Stack)),
        slots.length ? "No slot matches." : NO_SLOTS,
        { Slot: slotLink, ...loaded[0] && { "": slot => state.service.has(slot.ServiceID) && backupActions(slot, changed) } }))];
  };
}
