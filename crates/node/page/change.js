// Changes after which the node restarts: how one is begun and followed, and the cards for starting over and restarting.

import { ask, session } from "./api.js";
import { useAnswer, useOverview, usePolled } from "./live.js";
import { withMonitors } from "./monitor-words.js";
import { SetupForm, explain } from "./setup-form.js";
import { IfWriting, OwnPassword, useControls } from "./tools.js";
import { Card, Problem, caution, html, sentence, useState } from "./ui.js";
import { ChangeButton, change } from "./ways.js";

/** @import { Overview } from "./types.js" */

/** The change that is under way, or has failed. */
export function Changing() {
  const { isBusy, Button, problem } = useControls();
  const { answer } = usePolled(useOverview().canWrite ? "v1/node" : null, 2, isBusy);
  const { state = "idle", code, message } = answer ?? {};
  if (state === "idle") return null;
  const hasFailed = state === "failed";
  if (!hasFailed) session.changedAt = Date.now();
  const title = code === "unreachable" ? "Nobody answers yet" : "The board is at work";
  const text =
    code === "unreachable"
      ? "Ask your friend whether their board is on, and its port is open. This board keeps trying, and runs as before until then."
      : (message ?? "This can take a few minutes, and ends with a restart. You can close this page meanwhile.");
  const cancel = html`<${Button} action=${() => ask("v1/node", { action: "cancel" })}>
    ${hasFailed ? "Close" : "Cancel"}
  <//>`;
  return html`<${Card} id="changing" title=${hasFailed ? "Nothing was changed" : title}>
    ${hasFailed ? html`<${Problem} error=${explain(answer)} />` : html`<p role="status">${sentence(text)}</p>`}
    <div class="fields">
      ${code === "monitors_unread" && html`<${Button} action=${() => change({ action: "skip_monitors" })}>Go on without them<//>`}
      ${hasFailed && html`<a class="button" href="#/settings">Try again</a>`}
      ${state !== "restarting" && cancel}
    </div>
    ${problem}
  <//>`;
}

/**
 * The last question before a change, with the password if the board has one.
 * @param {{order: object, yes: string, onCancel: () => void, children: unknown}} props
 */
export function LastQuestion({ order, yes, onCancel, children }) {
  const { Form, Button, error } = useControls();
  const login = useAnswer("login", 0).answer;
  const send = (/** @type {{password?: string}} */ { password }) => change({ ...order, password });
  return html`<${Form} class="confirm" action=${send}>
    ${children}
    ${login?.has_password !== false && html`<${OwnPassword} />`}
    <${Problem} error=${error && explain(error)} />
    <div class="fields"><${Button} class="danger">${yes}<//><button type="button" onClick=${onCancel}>Back</button></div>
  <//>`;
}

/** What starting over means for the network that the board leaves. @param {Overview} overview */
function consequence({ members, member_count, network, public: isPublic }) {
  const own = members.find((it) => it.own);
  if (!own) return null;
  if (isPublic) return "This board stops earning, since its registration belongs to its old key.";
  if (member_count === 1) return `The network ${network} ends, since this is its only board.`;
  return own.votes
    ? `The others in ${network} lose this board's vote, and may have to go on without it on their pages. Tell them first.`
    : `The others in ${network} will see this board as away until they remove it. Tell them, or leave first.`;
}

/**
 * A join line of the board's own network keeps the key, unless `tab` is "new-key".
 * @param {{tab?: string, isForLine?: boolean}} props
 */
export function StartOver({ tab, isForLine }) {
  const overview = useOverview();
  const [{ wish, isOwn }, setChoice] = useState(/** @type {{wish?: object, isOwn?: boolean}} */ ({}));
  /** @param {object} wish @param {boolean} [isOwn] */
  const onSend = (wish, isOwn) => setChoice({ wish, isOwn });
  const order = { action: "start_over", wish, new_key: tab === "new-key" };
  const keepsKey = wish ? isOwn && !order.new_key : isForLine;
  const warning = !keepsKey && consequence(overview);
  const [stays, leftBehind] = overview.public
    ? ["Your password and alerts stay.", "The board keeps its old files, and your list of payouts."]
    : [
        withMonitors("Your password, alerts and monitors stay.", "Your password and alerts stay."),
        `Records, stored keys and all history stay behind, in old files that the board keeps.${withMonitors(" Your monitors rest until you are admitted.")}`,
      ];
  const about = keepsKey
    ? html`<p>A newer line of this network changes whom the board trusts. <b>Its key and its registration stay.</b></p>`
    : html`<p>This board ${order.new_key ? "gets a new key once you paste the join line" : "leaves its network, and joins another, starts a new one, or restores a backup"}. <b>${stays}</b></p>
      <p class="soft">${leftBehind} Make a new backup afterwards.</p>`;
  const question = html`<${LastQuestion} order=${order} yes=${keepsKey ? "Yes, trust this line" : "Yes, start over"}
    onCancel=${() => setChoice({})}>
    ${caution(warning)}
  <//>`;
  const isForCoin = overview.public && (isForLine || order.new_key);
  const choice = html`<div hidden=${Boolean(wish)}>
    <${SetupForm} host=${overview.members.find((member) => member.own)?.name} previewPath="v1/node/preview"
      ...${{ onSend, tab, isForCoin }} />
  </div>`;
  return html`<${Card} id="start-over" title=${keepsKey ? "New join line" : wish ? "Start over?" : "Start over"}>
      ${about}<${IfWriting}>${wish && question}<//>
    <//>
    ${overview.canWrite && choice}`;
}

export const NewLine = (/** @type {object} */ props) => html`<${StartOver} ...${props} isForLine />`;

export function Restart() {
  const { canWrite, reasons } = useOverview();
  if (canWrite && reasons.some((it) => it.code === "sign_state"))
    return html`<${Card} id="restart" title="Let this board vote again">
      <${LastQuestion} order=${{ action: "sign_again" }} yes="No other board has this key"
        onCancel=${() => history.back()}>
        <p>Two boards with one key can break the network. If this one is a copy, erase the other one first.</p>
        <p>The board then asks all other members what it has signed. If none is left, <a href="#/settings/start-over">start over</a> instead.</p>
      <//>
    <//>`;
  return html`<${Card} id="restart" title="Restart">
    <p>This stops the board's node and starts it again. Nothing is lost.</p>
    <${IfWriting}><${ChangeButton} action="restart" text="Restart now" /><//>
  <//>`;
}
