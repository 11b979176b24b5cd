// What the updater has found, and the buttons that allow a waiting version and switch automatic updates.

import { ask } from "./api.js";
import { duration, moment } from "./format.js";
import { useOverview, usePolled } from "./live.js";
import { Publishers } from "./publishers.js";
import { IfWriting, Outcome, useControls } from "./tools.js";
import { Card, Problem, hint, html, sentence } from "./ui.js";

const OVERDUE_MS = 2 * 86_400_000;

/** @type {Record<string, string>} */
const POLICIES = {
  auto: "It updates by itself.",
  notify: "It updates when you allow it.",
  off: "Updates are switched off.",
  paused: "Updates are paused.",
};

/** @param {any} update the answer of `/v1/update` @param {number} now @returns {[string, unknown]} */
function state({ installing, waiting, allowed, policy, checked_at, problem, rejected }, now) {
  if (checked_at && now - checked_at > OVERDUE_MS)
    return ["bad", `The board has not looked for updates for ${duration(now - checked_at)}.`];
  if (installing)
    return ["idle", `Version ${installing} is being installed. If it does not work, the board goes back by itself.`];
  if (waiting && allowed === waiting.version)
    return ["good", `You have allowed version ${allowed}. The board begins within about 15 minutes.`];
  if (waiting) return ["idle", html`<b>Version ${waiting.version} is available.</b> ${sentence(waiting.why)}`];
  if (problem) return ["bad", html`The last look for updates has failed. ${sentence(problem)}`];
  if (!checked_at || !policy) return ["idle", "It looks for the first time within a quarter of an hour."];
  return policy === "off" || policy === "paused" || rejected ? ["idle", null] : ["good", "No newer version was found."];
}

export function Update() {
  const { time, version } = useOverview();
  const { Button, isBusy, error } = useControls();
  const { answer, error: unread } = usePolled("v1/update", 3, isBusy);
  const { waiting, allowed, installing, rejected, problem, policy, checked_at, automatic, publishers } = answer ?? {};
  const isTrusting = publishers?.state === "trusted";
  // What root has set comes before the page's switch.
  const canSwitch = isTrusting && (policy ? policy === "auto" : !problem);
  const [tone, text] = isTrusting ? state(answer, time) : [];
  const flip = () => ask("v1/update/automatic", { automatic: !automatic });
  const isAllowed = waiting && allowed === waiting.version;
  const toggle = () => ask("v1/update", { allow: isAllowed ? null : waiting.version });
  return html`<${Card} id="update" title="Updates">
    <p>This board runs version <b>${version}</b>. ${isTrusting && POLICIES[canSwitch ? (automatic ? "auto" : "notify") : policy]}</p>
    <${Outcome} ...${{ tone, text }} />
    ${
      (waiting?.can_allow || isAllowed) &&
      !installing &&
      html`<${IfWriting}>
        <${Button} class=${isAllowed ? "" : "primary"} action=${toggle}>${isAllowed ? "Take that back" : "Allow the update"}<//>
      <//>`
    }
    ${waiting && problem && html`<p class="note bad">${sentence(problem)}</p>`}
    ${rejected && html`<p class="note warn">Version ${rejected.version} did not work here. ${sentence(rejected.why)}</p>`}
    <${Publishers} ...${publishers} />
    ${
      canSwitch &&
      html`<${IfWriting}>
        <${Button} id="switch-updates" action=${flip}>Switch automatic updates ${automatic ? "off" : "on"}<//>
      <//>`
    }
    ${checked_at && hint(`Last checked on ${moment(checked_at)}.`)}
    <${Problem} error=${error ?? unread} />
  <//>`;
}
