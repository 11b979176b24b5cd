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
/** How long the visitor has to stop typing before the board looks at the text. */
const TYPING_PAUSE_MS = 300;
const FILE_BYTES_MAX = 2 * 1024 * 1024;

/** @typedef {{state: "new" | "working" | "waiting" | "failed", code?: string, message?: string}} Progress */
/** @typedef {{code: string, message: string, action?: string}} Problem */
/** @typedef {{join?: string, network?: string, name?: string, local_clock?: boolean}} Wish */
/** @typedef {{network: string, id: string, collateral: number, trust: {who: string, power: string, keys: string[]}[], warnings: string[]}} PublicNetwork */

const ASK_AGAIN = "Ask your friend for a new invitation.";
/** Our words for the codes of errors. For any other code the board's own message is shown. @type {Record<string, string>} */
const PROBLEMS = {
  offline: "The board does not answer. Try again in a moment.",
  claim_closed: "Somebody else was faster, or the hour is over.",
  bad_password: "The password needs at least 8 characters.",
  wrong_password: "This password is wrong.",
  bad_network: "A network's name is short, and has only the letters a to z, digits and dashes.",
  too_large: "This text is too long. Paste only the part with the invitation or the join line.",
  large_file: "This file is too large to be a network file.",
  unreadable_file: "This file cannot be read. Download it again.",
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
/** The text that the board has last understood, and its network unless it is an invitation. @type {{text: string, public: PublicNetwork | null} | null} */
let preview = null;
let previewTimer = 0;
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
    if (!message.startsWith("this is no invitation:")) return message.split("; ").map(sentence).join("");
    if (message.includes("several")) return "This text holds several invitations. Paste only yours.";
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
const publicNetwork = () => (part("joining").disabled ? null : preview?.public);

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
  if (step === "wish") renderWish();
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

function renderWish() {
  const network = publicNetwork();
  part("preview").hidden = !network;
  part("naming").hidden = part("naming").disabled = Boolean(network);
  say("send", network ? `Join ${network.network}` : part("joining").disabled ? "Start the network" : "Ask to join");
}

/** @param {string} tag @param {(Node | string)[]} children */
function element(tag, ...children) {
  const made = document.createElement(tag);
  made.append(...children);
  return made;
}

/** @param {PublicNetwork} it */
function describeNetwork({ network, id, collateral, trust, warnings }) {
  say("preview-name", network);
  say("preview-id", id);
  say("preview-collateral", `${collateral} ${collateral === 1 ? "coin" : "coins"}`);
  say("preview-warnings", warnings.join(" "));
  part("preview-warnings").hidden = warnings.length === 0;
  const groups = trust.map(({ who, power, keys }) =>
    element("details", element("summary", element("strong", `${who}. `), power), ...keys.map((key) => element("code", key))),
  );
  part("preview-trust").replaceChildren(...groups);
}

/** Asks the board what the pasted text is, and shows its network or its mistake. */
async function loadPreview() {
  clearTimeout(previewTimer);
  const text = part("invitation").value;
  const answer = await ask("setup/preview", { join: text });
  if (text !== part("invitation").value || part("joining").disabled) return;
  [preview, problem] = answer.error ? [null, answer.error] : [{ text, public: answer.public }, null];
  if (answer.public) describeNetwork(answer.public);
  render();
}

function onTextChanged() {
  [preview, problem, isFailureSeen] = [null, null, progress?.state === "failed"];
  clearTimeout(previewTimer);
  if (part("invitation").value) previewTimer = window.setTimeout(loadPreview, TYPING_PAUSE_MS);
  render();
}

/** Puts a file's text into the field, as if it was pasted. @param {File} file */
function loadFile(file) {
  /** @param {string} text @param {string} [code] */
  const finish = (text, code) => {
    part("invitation").value = text;
    onTextChanged();
    problem = code ? { code, message: "" } : null;
    render();
  };
  if (file.size > FILE_BYTES_MAX) return finish("", "large_file");
  // Unlike file.text(), a FileReader understands the UTF-16 that Windows may save.
  const reader = new FileReader();
  reader.onloadend = () => (reader.result ? finish(String(reader.result)) : finish("", "unreadable_file"));
  reader.readAsText(file);
}

/** @param {boolean} isHandover */
function renderProgress(isHandover) {
  const { state, code = "", message = "" } = progress ?? {};
  const isWaiting = state === "waiting" && !isHandover;
  const doing = sent?.network ? `Starting ${sent.network}` : sent?.name ? "Asking to join" : "Setting up";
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
part("invitation").oninput = onTextChanged;
part("choose-file").onclick = () => part("file").click();
part("file").onchange = () => {
  const file = part("file").files?.[0];
  if (file) loadFile(file);
  // Otherwise the same file could not be chosen again.
  part("file").value = "";
};
part("wish").onsubmit = async (event) => {
  event.preventDefault();
  const [name, join] = [part("name").value, part("invitation").value];
  if (part("joining").disabled) return send({ network: part("network").value.trim(), name });
  if (preview?.text !== join) {
    await loadPreview();
    // Nobody joins a public network without having seen whom it trusts.
    if (preview?.text !== join || publicNetwork()) return;
  }
  send(publicNetwork() ? { join } : { join, name });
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
