// Leaving the network, which is a vote to drop this node.

import { ask } from "./api.js";
import { useOverview, usePolled } from "./live.js";
import { withMonitors } from "./monitor-words.js";
import { Confirm, IfWriting, Outcome, useControls } from "./tools.js";
import { Card, Problem, caution, html } from "./ui.js";

/** @type {Record<string, string[]>} */
const STAGES = {
  asked: [
    "idle",
    "You have asked to leave. Ask the others to agree on their pages, and keep this board running until then.",
  ],
  still_needed: ["warn", "The others have agreed, but cannot seal without this board yet. Keep it running."],
  left: ["good", "This board has left the network. You can switch it off."],
};

export function Leave() {
  const { leaving, network } = useOverview();
  const { Button, error, run } = useControls();
  const { answer, error: unread } = usePolled("v1/members", 3);
  /** @type {{address: string, votes: boolean}[]} */
  const members = answer?.members ?? [];
  const obstacle = !members.some((it) => it.address === answer.own)
    ? "This board is not a member."
    : !members.some((it) => it.votes && it.address !== answer.own) &&
      "You cannot leave while only you have a vote. If you switch this board off, the network stops.";
  const [tone, text] = leaving ? STAGES[leaving] : ["idle", answer && obstacle];
  const vote = (/** @type {boolean} */ isFor) =>
    run(() => ask("v1/votes", { decision: { drop: { member: answer.own } }, for: isFor }));
  const warning = caution(answer?.leave_warning);
  const isAsked = leaving === "asked";
  const stay = html`<${Button} id="stay" onClick=${() => vote(false)}>Stay after all<//>`;
  const leave = html`<${Confirm} text="Leave…" yes="Yes, leave for good" onYes=${() => vote(true)}>
    <p><b>Leave ${network}?</b> Once the others have agreed, you cannot undo it.</p>${warning}
  <//>`;
  return html`<${Card} id="leave" title="Leave the network">
    <p>Your ${withMonitors("monitors and ")}alerts end, and what you have written stays with the others. To come back, you need a new invitation.</p>
    <${Outcome} tone=${tone} text=${text} />
    ${isAsked && warning}
    ${(isAsked || !obstacle) && html`<${IfWriting}>${isAsked ? stay : !leaving && leave}<//>`}
    ${answer && (obstacle || isAsked) && html`<div class="fields"><a class="button" href="#/settings/start-over">Start over instead</a></div>`}
    <${Problem} error=${error ?? unread} />
  <//>`;
}
