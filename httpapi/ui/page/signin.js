// OpenID Connect sign-in, using the authorization code flow with PKCE. The browser is only redirected to the provider
// and back. The node exchanges the code for tokens, because the page may not send requests to other origins.

import { ask, Problem } from "./api.js";
import { h, show } from "./dom.js";
import { token } from "./token.js";

/** @typedef {{ name: string, issuer: string, client_id: string, scopes: string[], auth_url: string }} Provider */

/** The sessionStorage key for the sign-in state during the redirect to the provider. */
const key = "cairn-sign-in";
const redirect = location.origin + location.pathname;

/** @param {Uint8Array} bytes */
const base64url = (bytes) =>
  btoa(String.fromCharCode(...bytes))
    .replaceAll("+", "-")
    .replaceAll("/", "_")
    .replaceAll("=", "");

const random = () => base64url(crypto.getRandomValues(new Uint8Array(32)));

/** Renders a button for each identity provider, once the node has returned the list. */
export function providerButtons() {
  const place = h("div", { class: "providers", hidden: true });
  ask("/v1/sign-in").then(
    (/** @type {{ providers: Provider[] }} */ { providers }) => {
      // Some providers issue a refresh token only after consent, but some organizations do not allow users to give it.
      const consent = h("input", { type: "checkbox" });
      const choice =
        providers.some(({ scopes }) => scopes.includes("offline_access")) &&
        h("label", { class: "note" }, consent, "Ask for consent to stay signed in");
      const buttons = providers.map((provider) =>
        h(
          "button",
          { type: "button", disabled: !isSecureContext, click: () => leaveFor(provider, consent.checked) },
          `Continue with ${provider.name}`,
        ),
      );
      const note = isSecureContext ? "Or use a token." : "Single sign-on requires HTTPS. Use a token instead.";
      show(place, buttons, choice, h("p", { class: "note" }, note));
      place.hidden = providers.length === 0;
    },
    () => {}, // signing in with a token still works
  );
  return place;
}

/** Sends the browser to a provider. @param {Provider} provider @param {boolean} asksConsent */
async function leaveFor({ name, issuer, client_id, scopes, auth_url }, asksConsent) {
  const [state, verifier] = [random(), random()];
  const challenge = await crypto.subtle.digest("SHA-256", new TextEncoder().encode(verifier));
  sessionStorage.setItem(key, JSON.stringify({ name, issuer, state, verifier, hash: location.hash }));
  const address = new URL(auth_url);
  for (const [parameter, value] of Object.entries({
    response_type: "code",
    client_id,
    redirect_uri: redirect,
    scope: scopes.join(" "),
    state,
    code_challenge: base64url(new Uint8Array(challenge)),
    code_challenge_method: "S256",
  })) {
    address.searchParams.set(parameter, value);
  }
  if (asksConsent) address.searchParams.set("prompt", "consent");
  location.assign(address);
}

/** Completes the sign-in after a redirect from the provider. Resolves with an error message, or "" if there is no error. */
export async function comeBack() {
  const query = new URLSearchParams(location.search);
  if (!query.has("state")) return "";
  const left = JSON.parse(sessionStorage.getItem(key) ?? "{}");
  sessionStorage.removeItem(key);
  history.replaceState(null, "", redirect + (left.hash ?? ""));
  if (query.get("state") !== left.state || (query.get("iss") ?? left.issuer) !== left.issuer) {
    return "This sign-in was not started in this tab. Please sign in again.";
  }
  const code = query.get("code");
  if (!code) return `${left.name} rejected the sign-in: ${query.get("error_description") ?? query.get("error")}`;
  try {
    const given = await askNode({ provider: left.name, code, code_verifier: left.verifier, redirect_uri: redirect });
    keep(given, left.name, random());
    return "";
  } catch (error) {
    return error instanceof Error ? error.message : String(error);
  }
}

/** @param {Record<string, string>} body */
const askNode = (body) => ask("/v1/sign-in", { method: "POST", body });

/** @param {{ token: string, refresh_token?: string, renew_after: number }} given @param {string} provider @param {string} session */
function keep(given, provider, session) {
  const at = Date.now() + Number(given.renew_after) * 1000;
  token.share(given.token, { provider, refresh: given.refresh_token ?? "", at, session });
}

/** After the provider fails to respond, token renewal is suspended until this time. */
let pausedUntil = 0;

const isDue = () => Boolean(token.renewal?.refresh) && Date.now() >= Math.max(token.renewal?.at ?? 0, pausedUntil);

/** Renews the token when it is due. A lock restricts this to one tab, because a refresh token may be single-use. */
export async function keepSignedIn() {
  if (!isDue()) return;
  await navigator.locks.request(key, async () => {
    if (isDue()) await token.compare();
    const { renewal } = token;
    if (!renewal || !isDue()) return;
    const isStillOurs = () => token.renewal?.session === renewal.session; // false if the user has signed out in the meantime
    try {
      const given = await askNode({ provider: renewal.provider, refresh_token: renewal.refresh });
      if (isStillOurs()) keep(given, renewal.provider, renewal.session);
    } catch (error) {
      // In both cases the current token stays in use until the node rejects it.
      const isRefused = error instanceof Problem && error.status < 500;
      if (!isRefused) pausedUntil = Date.now() + 10_000;
      else if (isStillOurs()) token.share(token.value, { ...renewal, refresh: "", at: Date.now() });
    }
  });
}

setInterval(keepSignedIn, 1000);
