/** The canaries of an update, with the buttons that promote or abort them. */
import { request } from "../api/client.js";
import { may } from "../api/state.js";
import { h } from "../lib/dom.js";
import { clock } from "../lib/format.js";
import { differences } from "../model/diff.js";
import { askRollBack } from "./actions.js";
import { ask } from "./dialog.js";
import { button, changeTable, meter, panel } from "./widgets.js";

/** @param {Service} service */
export function canaryPanel(service) {
  const { ID, Version, Spec, Deployment } = service;
  if (!Deployment?.Canary) return null;
  const { Ready = 0, Desired = 0, PromoteAt = "" } = Deployment.Canary;
  // The version keeps this from promoting newer canaries than those that the user has seen.
  const promote = () => ask({ title: `Promote the canaries of ${Spec.Name}?`, action: "Promote",
    body: [h("p", null, "They replace their old tasks, and a rolling update replaces the rest."),
      changeTable(differences(service.RollbackSpec ?? service.PreviousSpec, Spec))],
    run: async () => { await request("POST", `/services/${ID}/promote?version=${Version.Index}`); } });
  return panel(`Canaries of ${Spec.Name}`, h("div.padded.stacked", null,
    meter(`${Ready} of ${Desired} canaries ready`, Ready, Desired, "busy"),
    Date.parse(PromoteAt) > 0 && h("p", null, `They are promoted automatically at ${clock(PromoteAt)}.`),
    may.deploy() && h("div.row", null, Deployment.State === "holding" && button("Promote", promote, "primary"),
      button("Abort", () => askRollBack(service), "danger"))));
}
