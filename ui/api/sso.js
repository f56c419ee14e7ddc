/**
 * Signing in with an identity provider: the authorization code flow with PKCE.
 *
 * The verifier and the state stay in this tab, so a response works only in the tab that asked for it, and only once.
 */
import { get, request, setCredential } from "./client.js";

const redirect_uri = `${location.origin}/ui/`;

/** @param {Uint8Array} bytes */
const base64url = bytes => btoa(String.fromCharCode(...bytes)).replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "");
const random = () => base64url(crypto.getRandomValues(new Uint8Array(32)));

/** @returns {Promise<string[]>} The issuers. */
export const providers = () => get("/oidc/login/providers")
  .then(list => list.map((/** @type {{Issuer: string}} */ provider) => provider.Issuer), () => []);

/** @returns {{issuer: string, rules: string[]} | null} Where the user has signed in, and the rules that admit them. */
export const signedIn = () => JSON.parse(sessionStorage.getItem("provider") ?? "null");

/**
 * Leaves the page for the provider's.
 * @param {string} issuer @param {string} [rule]
 */
export async function begin(issuer, rule = "") {
  const state = random(), verifier = random();
  const code_challenge = base64url(new Uint8Array(await crypto.subtle.digest("SHA-256", new TextEncoder().encode(verifier))));
  const { URL } = await get(`/oidc/login/url?${new URLSearchParams({ issuer, redirect_uri, state, code_challenge })}`);
  sessionStorage.setItem("attempt", JSON.stringify({ issuer, rule, state, verifier, hash: location.hash }));
  location.assign(URL);
}

/** Redeems the provider's response, if the page's URL has one, and returns to the page where the user began. */
export async function finish() {
  const response = new URLSearchParams(location.search);
  if (!response.has("state")) return;
  const attempt = JSON.parse(sessionStorage.getItem("attempt") ?? "null");
  sessionStorage.removeItem("attempt");
  history.replaceState(null, "", `/ui/${attempt?.hash ?? ""}`);
  if (attempt?.state !== response.get("state")) throw new Error("This tab has not started that sign-in. Sign in again.");
  if (response.has("error"))
    throw new Error(`The provider refused the sign-in: ${response.get("error_description") ?? response.get("error")}`);
  const { issuer, rule, verifier } = attempt;
  const query = new URLSearchParams({ issuer, rule, redirect_uri, code: response.get("code") ?? "", iss: response.get("iss") ?? "" });
  const result = await request("POST", `/oidc/login?${query}`, { headers: { Authorization: `Bearer ${verifier}` } });
  const { Token } = await result.json();
  await revoke();
  setCredential(Token);
  sessionStorage.setItem("provider", JSON.stringify({ issuer, rules: result.headers.get("Shoal-Rules")?.split(", ") ?? [] }));
}

/** Revokes the tab's token, if a sign-in has issued it. If that fails, the token still expires. */
export async function revoke() {
  if (signedIn()) await request("POST", "/oidc/logout").catch(() => {});
}
