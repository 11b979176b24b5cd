// The first screen, which says whether everything is all right: the homes, the monitors, and what waits for the owner.

import { Restoring } from "./backup.js";
import { count } from "./format.js";
import { Health, joinCode } from "./health.js";
import { useOverview, usePolled } from "./live.js";
import { LogIn } from "./login.js";
import { Members } from "./members.js";
import { HAS_MONITORS } from "./monitor-words.js";
import { Needs, findNeeds } from "./needs.js";
import { SCREENS } from "./screens.js";
import { Joining, NextSteps, nextSteps } from "./steps.js";
import { useRemembered } from "./tools.js";
import { html, useState } from "./ui.js";

/** @import { Facts } from "./needs.js" */
/** @import { Overview } from "./types.js" */

const STEPS_HIDDEN = "hypernode.steps-hidden";

/**
 * What the node tells only its owner. A part is undefined until it has come, and without a login.
 * @param {Overview} overview @returns {Facts}
 */
export function useFacts(overview) {
  const [refreshes, setRefreshes] = useState(0);
  /** @param {string | null} path @param {number} seconds */
  const useFact = (path, seconds) =>
    usePolled(overview.access === "none" ? null : path, seconds, refreshes).answer ?? undefined;
  return {
    status: useFact("v1/status", 3),
    // With hundreds of members this answer is large, and nobody there waits for a vote to get in.
    membership: useFact(overview.public ? "v1/members?followed=1&figures=0" : "v1/members", overview.public ? 60 : 3),
    monitors: useFact(HAS_MONITORS ? "v1/monitors" : null, 5)?.monitors,
    backup: useFact("v1/backup", 10),
    update: useFact("v1/update", 60),
    refresh: () => setRefreshes((it) => it + 1),
  };
}

/** @param {string} id of a card, which a phone shows far down */
function jumpTo(id) {
  const card = document.getElementById(id);
  card?.scrollIntoView();
  /** @type {HTMLElement | null | undefined} */ (card?.querySelector("input, button, a"))?.focus({
    preventScroll: true,
  });
}

/** @param {{live: import("./live.js").Live}} props */
export function Home({ live }) {
  const overview = useOverview();
  const [areStepsHidden, setStepsHidden] = useRemembered(STEPS_HIDDEN);
  const facts = useFacts(overview);
  const [code, isGuest, isAlone] = [joinCode(overview), overview.access === "none", overview.member_count === 1];
  const isOutside = code !== undefined || overview.leaving === "left";
  const steps = areStepsHidden ? [] : nextSteps(overview, facts);
  const needs = findNeeds(overview, facts, steps.length === 0 && !overview.leaving);
  const stepsCard =
    steps.length > 0 && html`<${NextSteps} key="steps" steps=${steps} onHide=${() => setStepsHidden("yes")} />`;
  const jump = isGuest
    ? ["login", "Log in"]
    : needs.total > 0 && ["needs", `${count(needs.total, "thing")} ${needs.total === 1 ? "needs" : "need"} you`];
  const logIn = isGuest && html`<${LogIn} key="login" />`;
  const homes = html`<${Members} key="homes" />`;
  const added = SCREENS.map(({ id, HomeCard }) => HomeCard && html`<${HomeCard} key=${id} facts=${facts} />`);
  const needsCard = !isGuest && !needs.isEmpty && html`<${Needs} key="needs" ...${{ needs, facts }} />`;
  /** A phone shows the second column below the first. */
  function columns() {
    const joining =
      code && code !== "join_expired" && html`<${Joining} code=${code} status=${facts.status} now=${overview.time} />`;
    if (isOutside) return [[joining], [logIn]];
    if (isAlone && stepsCard) return [[stepsCard], [needsCard, homes, ...added]];
    const tasks = [logIn, needsCard, stepsCard];
    return tasks.some(Boolean) ? [[homes, ...added], tasks] : [[homes], added];
  }
  return html`
    <${Health} live=${live} monitors=${facts.monitors}>
      ${jump && !isOutside && !live.error && html`<button class="jump ${isGuest ? "" : "primary"}" onClick=${() => jumpTo(jump[0])}>${jump[1]} ↓</button>`}
    <//>
    <${Restoring} />
    <div class="view columns ${live.error ? "old" : ""}">${columns().map((cards) => html`<div>${cards}</div>`)}</div>
  `;
}
