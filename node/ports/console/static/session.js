// The token is kept in session storage, which belongs to one origin and one tab. A cookie would also be
// sent to every other port of the same host.

const storageKey = "ringfort-token";

export function hasToken() {
  return sessionStorage.getItem(storageKey) !== null;
}

/** @param {string | null} token */
export function setToken(token) {
  if (token === null) {
    sessionStorage.removeItem(storageKey);
  } else {
    sessionStorage.setItem(storageKey, encodeURIComponent(token.trim())); // a header must be ASCII
  }
}

/**
 * Sends a request to this node as the signed-in user.
 * @param {string} url
 * @param {RequestInit} [options]
 */
export function send(url, options = {}) {
  const headers = new Headers(options.headers);
  if (hasToken()) {
    headers.set("Authorization", `Bearer ${sessionStorage.getItem(storageKey)}`);
  }
  return fetch(url, { ...options, headers, mode: "same-origin" });
}
