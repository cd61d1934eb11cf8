// Stores the access token in this tab's sessionStorage, which is cleared when the tab closes. New tabs of the same
// origin request the token from open tabs. A token from an identity provider comes with renewal data; see signin.js.

const key = "cairn-token";
const renewalKey = "cairn-renewal";
const tabs = new BroadcastChannel("cairn-window");

/** Matches Cairn tokens (cairn_7_… or cairn_operator_1766359200_…) and JWTs. */
const form = /cairn_(operator_)?\d+_\w{16,}|eyJ[\w-]+\.eyJ[\w-]+\.[\w-]{16,}/g;

/**
 * at: when the token is to be renewed, in milliseconds by this machine's clock. session: the same for all tokens of one sign-in.
 * @typedef {{ provider: string, refresh: string, at: number, session: string }} Renewal
 */

/**
 * Removes a token from any input other than a password field, because input values end up in URLs and so in the
 * browser's history.
 * @param {Event} event
 */
export function keepOut({ target: field }) {
  if (!(field instanceof HTMLInputElement) || field.type === "password") return;
  const rest = field.value.replace(form, "");
  if (rest === field.value) return;
  field.value = rest;
  field.setCustomValidity("A token was removed from this field to keep it out of the browser's history.");
  field.reportValidity();
  field.addEventListener("keydown", () => field.setCustomValidity(""), { once: true });
}

class Token extends EventTarget {
  value = sessionStorage.getItem(key) ?? "";
  /** @type {Renewal | null} */
  renewal = JSON.parse(sessionStorage.getItem(renewalKey) ?? "null");

  constructor() {
    super();
    tabs.addEventListener("message", ({ data }) => {
      if (data.wanted && this.value) tabs.postMessage({ token: this.value, renewal: this.renewal });
      const isNewer = data.renewal?.session === this.renewal?.session && data.renewal?.at > (this.renewal?.at ?? 0);
      if (isNewer) this.#keep(data.token, data.renewal);
      if (data.forgotten) this.#keep("");
    });
  }

  /** @param {string} value */
  set(value) {
    this.#keep(value.trim());
  }

  /**
   * Stores a provider's token and shares it with the other tabs of the same session.
   * @param {string} value
   * @param {Renewal} renewal
   */
  share(value, renewal) {
    this.#keep(value, renewal);
    tabs.postMessage({ token: value, renewal });
  }

  /** Waits briefly for other tabs to report a newer token. @returns {Promise<void>} */
  compare() {
    tabs.postMessage({ wanted: true });
    return new Promise((resolve) => setTimeout(resolve, 150));
  }

  /** Forgets the token here and in all other tabs. */
  forget() {
    this.#keep("");
    tabs.postMessage({ forgotten: true });
  }

  /** Signals that the node rejected the token or requires one. */
  refused() {
    this.dispatchEvent(new Event("refused"));
  }

  /** Asks other tabs for their token. Resolves with false if none has one. @returns {Promise<boolean>} */
  borrow() {
    return new Promise((resolve) => {
      const waits = setTimeout(() => end(false), 150);
      /** @param {MessageEvent} message */
      const hear = ({ data }) => {
        if (!data.token) return;
        this.#keep(data.token, data.renewal);
        end(true);
      };
      /** @param {boolean} found */
      function end(found) {
        clearTimeout(waits);
        tabs.removeEventListener("message", hear);
        resolve(found);
      }
      tabs.addEventListener("message", hear);
      tabs.postMessage({ wanted: true });
    });
  }

  /** @param {string} value @param {Renewal | null} [renewal] */
  #keep(value, renewal = null) {
    this.value = value;
    this.renewal = renewal;
    if (renewal) sessionStorage.setItem(renewalKey, JSON.stringify(renewal));
    else sessionStorage.removeItem(renewalKey);
    if (value) sessionStorage.setItem(key, value);
    else sessionStorage.removeItem(key);
  }
}

export const token = new Token();
