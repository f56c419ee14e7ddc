/** Conversions between text, bytes and base64. */

/** @param {Uint8Array | string} data */
export function toBase64(data) {
  return btoa(Array.from(typeof data === "string" ? new TextEncoder().encode(data) : data, byte => String.fromCharCode(byte)).join(""));
}

/**
 * Returns null unless the data is UTF-8 text.
 * @param {string} base64
 */
export function toText(base64) {
  try {
    const text = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(Uint8Array.from(atob(base64), c => c.charCodeAt(0)));
    return text.includes("\0") ? null : text;
  } catch {
    return null;
  }
}
