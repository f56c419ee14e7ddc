/**
 * Rendering. A view is a tree of plain objects, and render() changes the DOM to match it, which keeps the focus, the
 * selection and the scroll positions. Strings always become text nodes; nothing here parses HTML.
 *
 * @typedef {{tag: string, props: Record<string, any>, children: (View | string)[]}} View
 * @typedef {View | string | number | null | undefined | false} Leaf
 * @typedef {Leaf | Leaf[] | (Leaf | Leaf[])[]} Content
 */

const SVG_TAGS = new Set(["svg", "path", "rect"]);
// These characters reorder the text that follows them, so one name could pass for another.
const BIDI_CONTROLS = /[\u202a-\u202e\u2066-\u2069]/g;
/** @type {WeakMap<Node, View>} */
const views = new WeakMap();

/**
 * Describes an element. `key` identifies it among its siblings, and `foreign` leaves its children to other code.
 * @param {string} selector A tag, optionally with classes: "a.badge.good".
 * @param {Record<string, any> | null} [props]
 * @param {...Content} children
 * @returns {View}
 */
export function h(selector, props, ...children) {
  const [tag, ...classes] = selector.split(".");
  return { tag, props: { ...props, class: classes.join(" ").trim() || null }, children: flatten(children) };
}

/** @param {Content[]} content @returns {(View | string)[]} */
function flatten(content) {
  // An absent child keeps its position, so that its siblings keep their elements.
  return content.flat(2).map(child => typeof child === "number" ? String(child)
    : typeof child === "string" ? child.replace(BIDI_CONTROLS, "\ufffd") : child || "");
}

/** @param {Element} element @param {string} name @param {any} value */
function setProperty(element, name, value) {
  if (name.startsWith("on") || name === "value" || name === "checked") {
    // Assigning what the user has just typed would clear the undo history.
    if (Reflect.get(element, name) !== value) Reflect.set(element, name, value ?? null);
  } else if (value === undefined || value === null || value === false) {
    element.removeAttribute(name);
  } else {
    element.setAttribute(name, value === true ? "" : value);
  }
}

/** @param {Element} element @param {View} view */
function update(element, view) {
  const before = views.get(element);
  if (before === view) return;
  if (!view.props.foreign) reconcile(element, view.children);
  for (const name of Object.keys({ ...before?.props, ...view.props })) {
    if (name !== "key" && name !== "foreign" && before?.props[name] !== view.props[name]) {
      setProperty(element, name, view.props[name]);
    }
  }
  views.set(element, view);
}

/** @param {Node | null} node @param {View | string} view */
function fits(node, view) {
  if (!node || typeof view === "string") return node instanceof Text;
  const has = views.get(node);
  return has?.tag === view.tag && has.props.key === view.props.key;
}

/** @param {View | string} view @returns {ChildNode} */
function create(view) {
  if (typeof view === "string") return new Text();
  return SVG_TAGS.has(view.tag) ? document.createElementNS("http://www.w3.org/2000/svg", view.tag)
    : document.createElement(view.tag);
}

/** @param {Element} parent @param {(View | string)[]} children */
function reconcile(parent, children) {
  const wanted = new Set(children.map(view => typeof view === "string" ? undefined : view.props.key));
  /** @type {Map<unknown, ChildNode>} */
  const keyed = new Map();
  for (const node of [...parent.childNodes]) {
    const key = views.get(node)?.props.key;
    if (key !== undefined && wanted.has(key)) keyed.set(key, node);
    else if (key !== undefined) node.replaceWith(...children.includes("") ? [new Text()] : []);
  }
  let next = parent.firstChild;
  for (const view of children) {
    const key = typeof view === "string" ? undefined : view.props.key;
    const candidate = key === undefined ? next : keyed.get(key) ?? null;
    const node = candidate && fits(candidate, view) ? candidate : create(view);
    keyed.delete(key);
    if (node === next) {
      next = node.nextSibling;
    } else if (next && node !== candidate && views.get(next)?.props.key === undefined) {
      next.replaceWith(node);
      next = node.nextSibling;
    } else {
      parent.insertBefore(node, next);
    }
    if (typeof view !== "string") update(/** @type {Element} */ (node), view);
    else if (node.nodeValue !== view) node.nodeValue = view;
  }
  while (next) {
    const surplus = next;
    next = next.nextSibling;
    surplus.remove();
  }
}

/** @param {Element} parent @param {...Content} content */
export function render(parent, ...content) {
  reconcile(parent, flatten(content));
}
