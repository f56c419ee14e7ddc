/** The dialog that precedes every action. */
import { h, render } from "../lib/dom.js";
import { errorText } from "../lib/format.js";

/**
 * @typedef {object} Question
 * @property {string} title It must name the action's target.
 * @property {import("../lib/dom.js").Content} body
 * @property {string} [action] Without one, the dialog only informs.
 * @property {boolean} [danger]
 * @property {(value: string, form: FormData) => Promise<Question | void>} [run] Gets the field named "value" and all
 *   fields, and may return what to show next.
 */

/**
 * Asks first, and stays open with the reason if the action fails. A request cannot be taken back, so the dialog cannot
 * be cancelled while it runs. Returns a function that draws it again after its body has changed.
 * @param {Question} question
 */
export function ask(question) {
  const dialog = document.body.appendChild(document.createElement("dialog"));
  let busy = false;
  let error = "";

  function draw() {
    const { title, body, action, danger } = question;
    dialog.setAttribute("aria-label", title);
    render(dialog, h("form", { key: question, onsubmit },
      h("h2", null, title), body, error && h("p.error", { role: "alert" }, error),
      h("footer.row", null,
        h("button", { type: "button", disabled: busy, onclick: () => dialog.close() }, action ? "Cancel" : "Close"),
        action && h(danger ? "button.primary.danger" : "button.primary", { disabled: busy }, action))));
    if (!dialog.contains(document.activeElement)) /** @type {HTMLElement} */ (dialog.querySelector("[name], button")).focus();
  }

  /** @param {Event} event */
  async function onsubmit(event) {
    const form = new FormData(/** @type {HTMLFormElement} */ (event.target));
    error = "";
    event.preventDefault();
    busy = true;
    draw();
    try {
      const next = await question.run?.(String(form.get("value") ?? ""), form);
      if (!next) return dialog.close();
      question = next;
    } catch (failure) {
      error = errorText(failure);
    }
    busy = false;
    draw();
  }

  dialog.addEventListener("cancel", event => busy && event.preventDefault());
  dialog.onclose = () => {
    dialog.remove();
    if (document.activeElement === document.body) document.querySelector("main")?.focus({ preventScroll: true });
  };
  draw();
  dialog.showModal();
  return draw;
}

/**
 * A labelled field. Give each a `name` if a form has several.
 * @param {string} label @param {Record<string, any>} props
 */
export function field(label, props, tag = "input") {
  return h("label.field", null, label, h(tag, { name: "value", autocomplete: "off", spellcheck: "false", ...props }));
}
