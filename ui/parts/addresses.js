/** The addresses at which the HTTP proxy serves services. */
import { get, repeat } from "../api/client.js";
import { h } from "../lib/dom.js";

const ADDRESSES_MS = 3000;

/**
 * Returns a function that renders a service's addresses. The routes are polled once a service with a route is shown.
 * @param {AbortSignal} signal
 */
export function addressLinks(signal) {
  /** @type {{ID: string, Error?: string, Hosts: {Name: string, URL: string, Redirect?: boolean}[]}[]} */
  let routes = [];
  /** @type {unknown} */
  let loop;
  return (/** @type {Service} */ service) => {
    if (!Object.keys(service.Spec.Labels ?? {}).some(key => key.startsWith("shoal.http."))) return [];
    loop ??= repeat(signal, async attempt => {
      routes = (await get("/proxy", attempt)).Enabled ? await get("/proxy/routes", attempt) : [];
    }, ADDRESSES_MS);
    return routes.filter(r => r.ID === service.ID && !r.Error).flatMap(r => r.Hosts).filter(host => !host.Redirect).map(({ Name, URL }) =>
      h("div", null, Name.startsWith("*") ? URL : h("a", { href: URL, target: "_blank", rel: "noreferrer" }, URL)));
  };
}
