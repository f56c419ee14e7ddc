/** The URL's fragment, "#/section/id/tab?q=filter", and requests to draw the page again. */

/** The ID in the URL of a page that creates an object. No other ID begins with an underscore. */
export const NEW = "_new";
const GATHER_MS = 12; // one write causes several changes within this time, which are then drawn together

/** @type {() => void} */
let draw = () => {};
let scheduled = false;
let earliest = 0;

/** @param {() => void} callback */
export function onRedraw(callback) {
  draw = callback;
}

/** Draws soon. While changes keep coming, drawing takes at most half of the time. */
export function redraw() {
  if (scheduled) return;
  scheduled = true;
  setTimeout(() => {
    const begin = performance.now();
    scheduled = false;
    draw();
    earliest = performance.now() + Math.max(40, performance.now() - begin);
  }, Math.max(GATHER_MS, earliest - performance.now()));
}

/**
 * Returns the path of a stack in the UI and in the API. Its name is the value of a label, so it can be any text.
 * @param {string} name
 */
export const stackPath = name => `stacks/${encodeURIComponent(name).replace(/^_/, "%5F")}`;

export function route() {
  const [path, ...query] = location.hash.replace(/^#\/?/, "").split("?");
  const [section, id = "", tab = ""] = path.split("/");
  return { path, section, id, tab, query: new URLSearchParams(query.join("?")) };
}

/** @param {string} name */
export function parameter(name) {
  return route().query.get(name) ?? "";
}

/**
 * Changes a parameter without adding to the browser's history.
 * @param {string} name @param {string} value
 */
export function setParameter(name, value) {
  const { path, query } = route();
  if (value) query.set(name, value);
  else query.delete(name);
  history.replaceState(null, "", `#/${path}${query.toString() && `?${query}`}`);
  redraw();
}

/** Returns a test whether texts together contain all words of the parameter q. */
export function filter() {
  const words = parameter("q").toLowerCase().split(/\s+/).filter(Boolean);
  return (/** @type {(string | undefined)[]} */ ...texts) => {
    const all = words.length ? texts.join(" ").toLowerCase() : "";
    return words.every(word => all.includes(word));
  };
}
