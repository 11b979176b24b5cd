// Requests to the node or to the setup server, and the token that they carry.

const STORED = "hypernode.token";
const READ_TIMEOUT_MS = 5000;
const WRITE_TIMEOUT_MS = 15000;
/** These routes hash a password or read a network file, which takes long on a slow board. */
const SLOW_ROUTES = /^(claim|login|rescue|setup|v1\/(backup|node|password))/;
const SLOW_TIMEOUT_MS = 60000;

/** A request that has failed. `status` is 0 if the node did not answer. */
export class Failure extends Error {
  /** @param {number} status @param {string} message @param {string} action */
  constructor(status, message, action, code = "") {
    super(message);
    this.status = status;
    this.action = action;
    this.code = code;
  }

  /** Whether the node has given no answer to the question, so that asking again may help. A refusal is an answer. */
  get isUnanswered() {
    return this.status === 0 || this.status === 408 || this.status === 429 || this.status >= 500;
  }
}

/**
 * `onChange` is called whenever the token changes. `isRevoked` says that the node has refused the last one.
 * `linkState` says whether the token is that of a link, and has yet to replace the stored one, or has failed to.
 * `changedAt` is when the node was last seen at a change that ends with its restart.
 */
export const session = {
  token: remembered(STORED),
  isRevoked: false,
  linkState: /** @type {"on_trial" | "refused" | null} */ (null),
  changedAt: 0,
  onChange() {},
};

/** @param {string} key */
export function remembered(key) {
  try {
    return localStorage.getItem(key);
  } catch {
    return null;
  }
}

/** @param {string} key @param {string | null} value null forgets the key */
export function remember(key, value) {
  try {
    if (value) localStorage.setItem(key, value);
    else localStorage.removeItem(key);
  } catch {
    // The browser forbids storage, so the value lasts until the tab is closed.
  }
}

/** @param {string | null} token */
export function setToken(token, isRevoked = false) {
  Object.assign(session, { token, isRevoked, linkState: null });
  remember(STORED, token);
  session.onChange();
}

/**
 * Logs in if the address is a link of `hypernode page`, and removes the token from the address bar. An old link must
 * not cost the present login, so on a page that `hasOverview` that stays stored until the node has accepted the link.
 * @param {boolean} hasOverview
 */
export function takeTokenFromAddress(hasOverview) {
  if (!location.hash.startsWith("#token=")) return;
  const token = location.hash.slice("#token=".length);
  history.replaceState(null, "", location.pathname + location.search);
  // A damaged link can hold characters that no header may have.
  if (!/^[!-~]+$/.test(token)) return;

  const stored = remembered(STORED);
  if (hasOverview && stored && stored !== token) Object.assign(session, { token, linkState: "on_trial" });
  else setToken(token);
}

/** Goes back to the stored login if the refused token is that of a link, and logs out otherwise. */
function dropToken() {
  if (session.linkState !== "on_trial") return setToken(null, true);
  Object.assign(session, { token: remembered(STORED), linkState: "refused" });
  session.onChange();
}

/** Revokes the token. If that fails, the browser keeps it, so that the owner can try again. */
export async function logOut() {
  await ask("v1/logout", {});
  setToken(null);
}

// Another tab has logged in or out.
addEventListener("storage", () => {
  Object.assign(session, { token: remembered(STORED), linkState: null });
  session.onChange();
});

/**
 * Sends a GET, or a POST if there is a body. Throws only `Failure`.
 * @param {string} path relative to the page
 * @param {object} [body]
 * @param {Record<string, string>} [headers]
 * @returns {Promise<any>}
 */
export async function ask(path, body, headers = {}) {
  const { token } = session;
  const timeout = new AbortController();
  const writeTimeoutMs = SLOW_ROUTES.test(path) ? SLOW_TIMEOUT_MS : WRITE_TIMEOUT_MS;
  const timer = setTimeout(() => timeout.abort(), body ? writeTimeoutMs : READ_TIMEOUT_MS);
  let response, answer;
  try {
    response = await fetch(path, {
      method: body ? "POST" : "GET",
      body: body && JSON.stringify(body),
      headers: {
        ...headers,
        ...(body && { "Content-Type": "application/json" }),
        ...(token && { Authorization: `Bearer ${token}` }),
      },
      cache: "no-store",
      signal: timeout.signal,
    });
    answer = await response.json();
  } catch {
    throw new Failure(0, "the board does not answer", "try again later");
  } finally {
    clearTimeout(timer);
  }
  const isOverview = path.split("?")[0] === "overview";
  if (response.ok && isOverview && session.linkState === "on_trial" && token === session.token) {
    if (answer.access === "none") dropToken();
    else setToken(token);
  }
  if (response.ok) return answer;
  if (isOverview && answer?.error?.code === "cannot_start") location.reload();
  if (response.status === 401 && token && token === session.token) dropToken();
  const { message = `the board answers with status ${response.status}`, action = "", code = "" } = answer?.error ?? {};
  throw new Failure(response.status, message, action, code);
}
