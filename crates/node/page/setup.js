// The setup page. It asks the board for its state twice a second, and shows the one step that fits.

import { ask, session } from "./api.js";
import { Connection, follow } from "./before-node.js";
import { Publishers } from "./publishers.js";
import { SetupForm } from "./setup-form.js";
import { useControls } from "./tools.js";
import { Card, Fold, Header, Main, hint, html, renderPage, sentence, softText, useState } from "./ui.js";

/** @import { Failure } from "./api.js" */
/** @import { Wish } from "./setup-form.js" */
/** @import { Updates } from "./types.js" */
/** @typedef {{state: "new" | "working" | "waiting" | "failed", code?: string, message?: string}} Progress */

/** How long the board may be silent while the node takes over, before we say so. */
const HANDOVER_MS = 60000;
/** How far the board's clock may be from ours, for a network without a time server. */
const CLOCK_DIFFERENCE_MAX_MS = 5000;
/** The title and the text of each reason to wait. @type {Record<string, string[]>} */
const WAITS = {
  unreachable: [
    "Nobody answers yet",
    "Ask your friend whether their board is on, and its port is open. If you used an invitation, it must be one that was made for another home. " +
      "This board keeps trying, also if you close this page.",
  ],
  clock: ["Waiting for the time", "No time server has answered yet. If this lasts, your router may block them."],
  full: ["Too many want to join", "Ask your friend to answer the other requests. This board keeps trying."],
};

/** What the board has last said. `progress` is null until the visitor has logged in. */
const board = {
  host: /** @type {string | null} */ (null),
  login: null,
  progress: /** @type {Progress | null} */ (null),
  publishers: /** @type {Updates["publishers"] | null} */ (null),
  error: /** @type {Failure | null} */ (null),
  isClockRight: false,
  answeredAt: 0,
};
/** The last wish that this tab has sent. @type {Wish | null} */
let sent = null;

async function update() {
  const before = { sent, token: session.token };
  const { host, now, progress: known, publishers } = await ask("setup");
  const answer = await ask("login");
  // Whoever comes by the printed link chooses a password first.
  const login = !known || answer.has_claim_link ? answer : null;
  const progress = login ? null : known;
  // An answer from before the visitor's last action would undo that action.
  if (before.sent !== sent || before.token !== session.token) return;
  const isClockRight = Math.abs(now - Date.now()) < CLOCK_DIFFERENCE_MAX_MS;
  Object.assign(board, { host, login, progress, publishers, isClockRight, answeredAt: performance.now() });
}

/** @param {Wish} wish */
async function send(wish) {
  board.progress = (await ask(wish.file ? "setup/restore" : "setup", wish)).progress;
  sent = wish;
  draw();
}

/** The title and the text for what the board is doing. @param {Progress} progress @param {boolean} isHandover */
function describe({ state, code = "" }, isHandover) {
  if (isHandover) return ["The node is starting", "Its page opens here in a moment."];
  if (code === "unreachable" && (sent?.file || sent?.cold_key))
    return [
      "Nobody answers yet",
      "A cold key needs another member whose port is open. Ask for their address, and enter it with the file. " +
        "If you founded a network of two or three boards, it cannot work: start a new network instead.",
    ];
  if (state === "waiting") return WAITS[code] ?? ["That did not work yet", "This board keeps trying."];
  const title = sent?.network ? `Starting ${sent.network}` : sent?.name ? "Asking to join" : "Setting up";
  return [title, "This usually takes a few seconds."];
}

function OwnClock() {
  const { Button, problem } = useControls();
  return html`<p class="soft">
      The board's clock agrees with this device's, so you can do without a time server. Then every member has to keep
      their clock right, and this cannot be changed later.
    </p>
    ${problem}
    <${Button} id="use-own-clock" action=${() => send({ ...sent, local_clock: true })}>
      Do without a time server
    <//>`;
}

/** @param {{progress: Progress, isHandover: boolean, onChange: () => void}} props */
function ProgressCard({ progress, isHandover, onChange }) {
  const [title, text] = describe(progress, isHandover);
  const isWaiting = progress.state === "waiting" && !isHandover;
  const details = html`<${Fold} class="small" title="Details">
    ${softText(sentence(progress.message ?? ""))}
  <//>`;
  return html`<section id="progress" class="card">
    <div role="status"><h2 id="progress-title">${title}</h2>${softText(text)}</div>
    <progress aria-labelledby="progress-title" />
    ${isWaiting && (progress.code === "clock" ? board.isClockRight && sent && html`<${OwnClock} />` : details)}
    ${isWaiting && html`<button id="change" onClick=${onChange}>Choose another way</button>`}
  </section>`;
}

/** @param {typeof board} props */
function SetupPage({ host, login, progress, publishers, error, answeredAt }) {
  const [isChanging, setChanging] = useState(false);
  const step = !progress ? "login" : isChanging || ["new", "failed"].includes(progress.state) ? "form" : "progress";
  const isHandover = error?.status === 0 && step === "progress" && performance.now() - answeredAt < HANDOVER_MS;
  const onSend = (/** @type {Wish} */ wish) => send(wish).then(() => setChanging(false));
  const failure = progress?.state === "failed" ? progress : null;
  // While the board works, the form is only hidden, so that it keeps what was typed.
  const form = html`<div id="wish" hidden=${step !== "form"}><${SetupForm} ...${{ host, failure, onSend }} /></div>`;
  const updates = html`<${Card} id="update" title="Updates">
    <${Publishers} ...${publishers} />
    ${publishers?.state === "trusted" && hint("It installs them by itself, unless you switch that off in Settings.")}
  <//>`;
  return html`<${Header} title="Set up ${host ?? "this board"}" />
    <${Main} view=${step}>
      <${Connection} ...${{ login, error, isHandover }} />
      ${progress && form}
      ${step === "form" && updates}
      ${step === "progress" && html`<${ProgressCard} ...${{ progress, isHandover }} onChange=${() => setChanging(true)} />`}
    <//>`;
}

function draw() {
  renderPage(html`<${SetupPage} ...${board} />`);
}

follow(board, update, draw);
