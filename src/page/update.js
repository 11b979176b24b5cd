// What the updater has found, and the button that allows a waiting version.

import { ask } from "./api.js";
import { moment } from "./format.js";
import { every, useAction, useAnswer } from "./live.js";
import { IfWriting, Outcome } from "./tools.js";
import { Card, Problem, html, sentence } from "./ui.js";

/** @import { Overview } from "./types.js" */

/** @type {Record<string, string>} */
const POLICIES = {
  auto: "It updates by itself.",
  notify: "It updates when you allow it.",
  off: "Updates are switched off.",
  paused: "Updates are paused.",
};

/** @param {any} update the answer of `/v1/update` @returns {[string, unknown]} */
function state({ installing, waiting, allowed, policy, checked_at, problem, rejected }) {
  if (installing)
    return ["idle", `Version ${installing} is being installed. If it does not work, the board goes back by itself.`];
  if (waiting && allowed === waiting.version)
    return ["good", `You have allowed version ${allowed}. The board begins within about 15 minutes.`];
  if (waiting) return ["idle", html`<b>Version ${waiting.version} is available.</b> ${sentence(waiting.why)}`];
  if (problem) return ["bad", html`The last look for updates has failed. ${sentence(problem)}`];
  if (!checked_at) return ["idle", "This board has never looked for updates."];
  if (!policy) return ["idle", "This board gets no updates, because it trusts no publisher yet."];
  return policy === "off" || policy === "paused" || rejected ? ["idle", null] : ["good", "No newer version was found."];
}

/** @param {{overview: Overview}} props */
export function Update({ overview }) {
  const { isBusy, error, run } = useAction();
  const { answer, error: unread } = useAnswer("v1/update", `${every(overview, 3)} ${isBusy}`);
  const { waiting, allowed, installing, rejected, problem, policy, checked_at } = answer ?? {};
  const [tone, text] = answer ? state(answer) : [];
  const isAllowed = waiting && allowed === waiting.version;
  const toggle = () => run(() => ask("v1/update", { allow: isAllowed ? null : waiting.version }));
  return html`<${Card} id="update" title="Updates">
    <p>This board runs version <b>${overview.version}</b>. ${POLICIES[policy]}</p>
    <${Outcome} tone=${tone} text=${text} />
    ${
      (waiting?.can_allow || isAllowed) &&
      !installing &&
      html`<${IfWriting} overview=${overview}>
        <button class=${isAllowed ? "" : "primary"} aria-disabled=${isBusy} onClick=${toggle}>${isAllowed ? "Take that back" : "Allow the update"}</button>
      <//>`
    }
    ${waiting && problem && html`<p class="note bad">${sentence(problem)}</p>`}
    ${rejected && html`<p class="note warn">Version ${rejected.version} did not work here. ${sentence(rejected.why)}</p>`}
    ${checked_at && html`<p class="soft small">Last checked on ${moment(checked_at)}.</p>`}
    <${Problem} error=${error ?? unread} />
  <//>`;
}
