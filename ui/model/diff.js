/** The difference between two specifications, field by field. */

/** @param {unknown} value @param {string} path @param {Map<string, string>} fields */
function collect(value, path, fields) {
  if (typeof value !== "object" || value === null) {
    if (value !== null) fields.set(path, String(value));
  } else if (Array.isArray(value) && value.every(item => typeof item !== "object")) {
    if (value.length) fields.set(path, value.join("\n"));
  } else {
    for (const [key, item] of Object.entries(value)) collect(item, path ? `${path}.${key}` : key, fields);
  }
  return fields;
}

/** @param {unknown} before @param {unknown} after */
export function differences(before, after) {
  const [old, now] = [before, after].map(value => collect(value, "", new Map()));
  return [...new Set([...old.keys(), ...now.keys()])].filter(path => old.get(path) !== now.get(path))
    .map(path => ({ path, before: old.get(path), after: now.get(path) }));
}
