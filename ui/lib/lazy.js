/** Views whose modules are loaded when they are first shown, which keeps the first page small. */
import { h } from "./dom.js";
import { redraw } from "./route.js";

/**
 * Returns a view that shows a placeholder until `module` has loaded, and then the view that `open` returns.
 * @template M @template {unknown[]} A
 * @param {Promise<M>} module @param {AbortSignal} signal
 * @param {(module: M) => (...args: A) => import("./dom.js").Content[]} open
 */
export function lazy(module, signal, open) {
  /** @type {ReturnType<typeof open>} */
  let view = () => [h("p.padded.muted", null, "Loading…")];
  module.then(loaded => { if (!signal.aborted) view = open(loaded); }, () => {
    // A browser remembers a failed import until the page is reloaded.
    view = () => [h("p.error", { role: "alert" }, "Cannot load this page: the daemon does not respond, or it was upgraded."),
      h("p", null, h("button", { onclick: () => location.reload() }, "Reload"))];
  }).finally(redraw);
  return (/** @type {A} */ ...args) => view(...args);
}
