/** The dialog that precedes every action. */
import { h, render } from "../lib/dom.js";
import { errorText } from "../lib/format.js";
import { button } from "./widgets.js";

/**
 * Asks first, and stays open with the reason if `run` fails. `title` must name the action's target.
 * @param {object} options
 * @param {string} options.title @param {import("../lib/dom.js").Content} options.body @param {string} options.action
 * @param {boolean} [options.danger] @param {(value: string) => Promise<unknown>} options.run Gets the field's value.
 */
export function ask({ title, body, action, danger, run }) {
  const dialog = document.body.appendChild(document.createElement("dialog"));
  /** @param {boolean} busy @param {string} [error] */
  const draw = (busy, error) => render(dialog, h("form", { onsubmit },
    h("h2", null, title), body, error && h("p.error", { role: "alert" }, error),
    h("footer.row", null, button("Cancel", () => dialog.close()),
      h(danger ? "button.primary.danger" : "button.primary", { disabled: busy }, action))));

  /** @param {Event} event */
  function onsubmit(event) {
    const value = new FormData(/** @type {HTMLFormElement} */ (event.target)).get("value");
    event.preventDefault();
    draw(true);
    run(String(value ?? "")).then(() => dialog.close(), error => draw(false, errorText(error)));
  }

  dialog.setAttribute("aria-label", title);
  dialog.onclose = () => dialog.remove();
  draw(false);
  dialog.showModal();
}

/**
 * A dialog's one field.
 * @param {string} label @param {Record<string, any>} props
 */
export function field(label, props, tag = "input") {
  return h("label.field", null, label, h(tag, { name: "value", autocomplete: "off", spellcheck: "false", ...props }));
}
