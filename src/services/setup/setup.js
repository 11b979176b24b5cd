// The setup page. It asks the board for its state twice a second, and shows the one step that fits.
// When the node answers in place of the setup, it loads the node's page, which finds the same token.

const STORED = "hypernode.token";
const POLL_MS = 500;
const READ_TIMEOUT_MS = 5000;
/** A slow board needs seconds to hash a password. */
const WRITE_TIMEOUT_MS = 60000;
/** How long the board may be silent while the node takes over, before we say so. */
const HANDOVER_MS = 60000;
/** How far the board's clock may be from ours, for a network without a time server. */
const CLOCK_DIFFERENCE_MAX_MS = 5000;

/** @typedef {{state: "new" | "working" | "waiting" | "failed", code?: string, message?: string}} Progress */
/** @typedef {{code: string, message: string, action?: string}} Problem */
/** @typedef {{join?: string, network?: string, name: string, local_clock?: boolean}} Wish */

const ASK_AGAIN = "Ask your friend for a new invitation.";
/** Our words for the codes of errors. For any other code the board's own message is shown. @type {Record<string, string>} */
const PROBLEMS = {
  offline: "The board does not answer. Try again in a moment.",
  claim_closed: "Somebody else was faster, or the hour is over.",
  bad_password: "The password needs at least 8 characters.",
  wrong_password: "This password is wrong.",
  bad_network: "A network's name is short, and has only the letters a to z, digits and dashes.",
  too_large: "This text is too long. Paste only the part with the invitation.",
  used: `Somebody has used this invitation already, or it was withdrawn. ${ASK_AGAIN}`,
  expired: `This invitation has expired. ${ASK_AGAIN}`,
  not_invited: "Whoever made this invitation is not a member. Ask a member for a new one.",
  other_history: `This invitation no longer fits its network. ${ASK_AGAIN}`,
  other_network: `Another network answers at the address in this invitation. ${ASK_AGAIN}`,
};
/** The title and the text of each reason to wait. @type {Record<string, string[]>} */
const WAITS = {
  unreachable: [
    "Nobody answers yet",
    "Ask your friend whether their board is on, its port is open, and the invitation was made for another home. " +
      "This board keeps trying, also if you close this page.",
  ],
  clock: ["Waiting for the time", "The board's clock is not set yet. It needs the internet for that, and then goes on by itself."],
  full: ["Too many want to join", "Ask your friend to answer the other requests. This board keeps trying."],
};

/** @param {string} id */
const part = (id) => /** @type {HTMLInputElement} */ (document.getElementById(id));

let token = takeToken();
/** @type {{has_password: boolean, claim_seconds_left: number | null} | null} */
let login = null;
/** Null until the visitor has logged in. @type {Progress | null} */
let progress = null;
/** The last wish that this tab has sent. @type {Wish | null} */
let sent = null;
/** What went wrong with the visitor's last action. @type {Problem | null} */
let problem = null;
let isChanging = false;
/** Whether the visitor has moved on from the last wish, so that its failure is no longer shown. */
let isFailureSeen = false;
let isBusy = false;
let isClockRight = false;
let answeredAt = performance.now();
let isSilent = false;
/** Counts the visitor's actions, so that an answer to an older poll cannot undo one. */
let actions = 0;

/** The token in a link of `hypernode page`, or else the stored one. */
function takeToken() {
  const linked = /^#token=([!-~]+)$/.exec(location.hash)?.[1];
  if (linked) {
    history.replaceState(null, "", location.pathname);
    return store(linked);
  }
  try {
    return localStorage.getItem(STORED);
  } catch {
    return null;
  }
}

/** @param {string} secret */
function store(secret) {
  try {
    localStorage.setItem(STORED, secret);
  } catch {
    // The browser forbids storage, so the node's page will ask for the password again.
  }
  return secret;
}

/**
 * Sends a GET, or a POST if there is a body. An answer with `error` is a failure.
 * @param {string} path @param {object} [body] @returns {Promise<any>}
 */
async function ask(path, body) {
  const timeout = new AbortController();
  const timer = setTimeout(() => timeout.abort(), body ? WRITE_TIMEOUT_MS : READ_TIMEOUT_MS);
  try {
    const response = await fetch(path, {
      method: body ? "POST" : "GET",
      body: body && JSON.stringify(body),
      headers: { ...(body && { "Content-Type": "application/json" }), ...(token && { Authorization: `Bearer ${token}` }) },
      cache: "no-store",
      signal: timeout.signal,
    });
    return await response.json();
  } catch {
    return { error: { code: "offline", message: "" } };
  } finally {
    clearTimeout(timer);
  }
}

async function refresh() {
  const before = actions;
  const setup = await ask("setup");
  isSilent = setup.error?.code === "offline";
  // Only the node has no such route.
  if (setup.error?.code === "not_found" || setup.error?.code === "no_token" || setup.error?.code === "bad_token") return location.reload();
  const door = setup.progress === null ? await ask("login") : null;
  if (before !== actions) return;
  if (!setup.error) {
    answeredAt = performance.now();
    progress = setup.progress;
    isClockRight = Math.abs(setup.now - Date.now()) < CLOCK_DIFFERENCE_MAX_MS;
    if (setup.host && part("host").textContent !== setup.host) suggestName(setup.host);
  }
  if (door && !door.error) login = door;
  const failure = setup.error ?? door?.error;
  if (failure && failure.code !== "offline") problem = failure;
  render();
}

/** @param {string} host */
function suggestName(host) {
  say("host", host);
  // A name that the board has given itself says nothing about its owner.
  if (!/^(hypernode|raspberrypi|localhost)/.test(host)) part("name").value ||= host;
}

/** Changes a text only if it differs, since a screen reader reads each change out. @param {string} id @param {string} text */
function say(id, text) {
  if (part(id).textContent !== text) part(id).textContent = text;
}

/** @param {string} text */
const sentence = (text) => (text ? `${text[0].toUpperCase()}${text.slice(1)}. ` : "");

/** @param {Problem} it */
function explain({ code, message, action = "" }) {
  if (code === "bad_invitation") {
    if (message.includes("several")) return "This text holds several invitations. Paste only yours.";
    if (message.includes("not begin")) return "There is no invitation in this text. It is one long word that begins with hn1.";
    if (message.includes("character")) return "A part of the invitation is missing or wrong. Copy all of it again.";
    return `This board cannot read that invitation. ${ASK_AGAIN}`;
  }
  if (code === "bad_name" && message.includes("cannot have")) {
    const spelt = /write (\S+)$/.exec(message)?.[1];
    return `A name can have only the letters a to z, digits and dashes.${spelt ? ` Try ${spelt}.` : ""}`;
  }
  return PROBLEMS[code] ?? sentence(message) + (code === "bad_name" ? "" : sentence(action));
}

const canClaim = () => Boolean(login?.claim_seconds_left);

function currentStep() {
  if (progress) return isChanging || progress.state === "new" || progress.state === "failed" ? "wish" : "progress";
  return login && (canClaim() || login.has_password ? "door" : "locked");
}

function render() {
  const step = currentStep();
  const isNewStep = step && part(step).hidden;
  for (const id of ["door", "locked", "wish", "progress"]) part(id).hidden = id !== step;
  part("reset").hidden = step !== "locked" && (step !== "door" || canClaim());
  if (isNewStep) part("reset").toggleAttribute("open", step === "locked");
  const isHandover = isSilent && step === "progress" && performance.now() - answeredAt < HANDOVER_MS;
  part("offline").hidden = !isSilent || isHandover;
  for (const id of ["enter", "send", "use-own-clock"]) part(id).setAttribute("aria-disabled", String(isBusy));
  if (step === "door") renderDoor();
  if (step === "progress") renderProgress(isHandover);

  const { state, code = "", message = "" } = progress ?? {};
  const shown = problem ?? (state === "failed" && !isBusy && !isFailureSeen ? { code, message } : null);
  say("problem", shown ? explain(shown) : "");
  part("problem").hidden = !shown;
  // The problem stands above the button, where a phone's keyboard does not hide it.
  const next = step && (part(step).querySelector(".primary") ?? part(step).lastElementChild);
  if (next && next.previousElementSibling !== part("problem")) next.before(part("problem"));
  if (isNewStep && actions > 0) {
    const title = /** @type {HTMLElement} */ (part(step).querySelector("h2"));
    title.tabIndex = -1;
    title.focus();
  }
}

function renderDoor() {
  const minutes = Math.ceil((login?.claim_seconds_left ?? 0) / 60);
  const left = `${minutes} ${minutes === 1 ? "minute" : "minutes"}`;
  const claiming = `Whoever sets the password first owns this board. You have ${left} for that. Use at least 8 characters.`;
  say("door-title", canClaim() ? "Set a password" : "Log in");
  say("door-text", canClaim() ? claiming : "This board has an owner. Type its password to go on with the setup.");
  say("enter", canClaim() ? "Set password" : "Log in");
  part("password").autocomplete = canClaim() ? "new-password" : "current-password";
}

/** @param {boolean} isHandover */
function renderProgress(isHandover) {
  const { state, code = "", message = "" } = progress ?? {};
  const isWaiting = state === "waiting" && !isHandover;
  const doing = sent?.network ? `Starting ${sent.network}` : sent ? "Asking to join" : "Setting up";
  const [title, text] = isHandover
    ? ["The node is starting", "Its page opens here in a moment."]
    : isWaiting
      ? (WAITS[code] ?? ["That did not work yet", "This board keeps trying."])
      : [doing, "This usually takes a few seconds."];
  say("progress-title", title);
  say("progress-text", text);
  say("details-text", sentence(message));
  part("details").hidden = !isWaiting || code === "clock";
  part("own-clock").hidden = !(isWaiting && code === "clock" && isClockRight && sent);
  part("change").hidden = !isWaiting;
}

/** Sends what the visitor has typed, and gives the answer unless it is a failure. @param {string} path @param {object} body */
async function act(path, body) {
  if (isBusy) return null;
  [isBusy, problem] = [true, null];
  render();
  const answer = await ask(path, body);
  [isBusy, problem] = [false, answer.error ?? null];
  actions += 1;
  return answer.error ? null : answer;
}

/** @param {Wish} wish */
async function send(wish) {
  const answer = await act("setup", wish);
  if (answer) [sent, progress, isChanging, isFailureSeen] = [wish, answer.progress, false, false];
  render();
}

/** @param {boolean} isJoining */
function choose(isJoining) {
  part("choose-join").setAttribute("aria-pressed", String(isJoining));
  part("choose-found").setAttribute("aria-pressed", String(!isJoining));
  part("joining").hidden = part("joining").disabled = !isJoining;
  part("founding").hidden = part("founding").disabled = isJoining;
  say("send", isJoining ? "Ask to join" : "Start the network");
  [problem, isFailureSeen] = [null, progress?.state === "failed"];
  render();
}

part("door").onsubmit = async (event) => {
  event.preventDefault();
  const answer = await act(canClaim() ? "claim" : "login", { password: part("password").value });
  if (answer) token = store(answer.token);
  await refresh();
};
part("reveal").onclick = () => {
  const isShown = part("password").type === "password";
  part("password").type = isShown ? "text" : "password";
  part("reveal").setAttribute("aria-pressed", String(isShown));
  say("reveal", isShown ? "Hide" : "Show");
};
part("choose-join").onclick = () => choose(true);
part("choose-found").onclick = () => choose(false);
part("wish").onsubmit = (event) => {
  event.preventDefault();
  const name = part("name").value;
  send(part("joining").disabled ? { network: part("network").value.trim(), name } : { join: part("invitation").value, name });
};
part("use-own-clock").onclick = () => sent && send({ ...sent, local_clock: true });
part("change").onclick = () => {
  [isChanging, actions] = [true, actions + 1];
  render();
};
addEventListener("hashchange", () => (token = takeToken()));

async function poll() {
  await refresh();
  setTimeout(poll, POLL_MS);
}
poll();
