// Lists whose entries are ticked off from the node's state: the progress of a join, and a member's next steps.

import { expected, list } from "./format.js";
import { HAS_MONITORS, withMonitors } from "./monitor-words.js";
import { Card, Icon, caption, hint, html, sentence } from "./ui.js";

/** @import { Facts } from "./needs.js" */
/** @import { Admission, Overview } from "./types.js" */
/** @typedef {{id: string, title: string, about?: unknown, body?: unknown, isDone: boolean, href?: string}} Step */

/** @param {Step} step @param {number} index */
function row({ id, title, about, body, isDone, href }, index) {
  const mark = isDone
    ? html`<span class="mark" role="img" aria-label="Done"><${Icon} path="M6 12.5l4 4L18 8" /></span>`
    : html`<span class="mark">${index + 1}</span>`;
  return html`<li class=${isDone ? "done" : ""} data-step=${id}>
    ${mark}
    <div>
      <p><b>${href && !isDone ? html`<a href=${href}>${title}</a>` : title}</b></p>
      ${about && hint(about)}
      ${body && html`<div class="body">${body}</div>`}
    </div>
  </li>`;
}

/** @param {{steps: Step[]}} props */
export const Checklist = ({ steps }) => html`<ol class="rows checklist">${steps.map(row)}</ol>`;

/** @param {Step[]} steps */
export const countDone = (steps) => `${steps.filter((step) => step.isDone).length} of ${steps.length} done`;

/** @param {Admission} admission */
function answers({ yes, no, waits_for, needed }) {
  const some = needed < waits_for.length ? `${needed} of ` : "";
  const parts = [
    yes.length > 0 && `Yes from ${list(yes)}.`,
    no.length > 0 && `No from ${list(no)}.`,
    needed > 0 && waits_for.length > 0 && `Waiting for ${some}${list(waits_for)}.`,
  ];
  return parts.filter(Boolean).join(" ");
}

/**
 * `code` is that of the health reason. Only a visitor who has logged in gets the `status`.
 * @param {{code: string, status?: Facts["status"], now: number}} props
 */
export function Joining({ code, status, now }) {
  const { admission, public_key: ownKey } = status ?? {};
  const isAccepted = code === "join_accepted" || code === "join_admitted";
  const at = admission?.expected_at;
  // A time that has passed counts as now.
  const wait = at ? sentence(expected(Math.max(at, now), now)) : "This waits until enough homes are up.";
  const steps = [
    {
      id: "asked",
      title: "Your request reaches the members",
      isDone: code !== "join_unknown" && code !== "join_not_asked",
    },
    { id: "answers", title: "They answer", about: admission ? answers(admission) : "", isDone: isAccepted },
    {
      id: "in",
      title: "You become a member",
      about: admission && code === "join_accepted" ? wait : "",
      isDone: code === "join_admitted",
    },
  ];
  if (code === "join_declined") {
    return (
      admission &&
      html`<${Card} id="joining" title="The members' answers"><p>${answers({ ...admission, needed: 0 })}</p><//>`
    );
  }
  return html`<${Card} id="joining" title="Your request to join">
    <${Checklist} steps=${steps} />
    ${ownKey && hint(html`The members may ask you for this board's key: <code id="own-key">${ownKey}</code>`)}
  <//>`;
}

/**
 * What a member should set up. Empty while that is not known, and when all is done.
 * @param {Overview} overview @param {Facts} facts @returns {Step[]}
 */
export function nextSteps(overview, { status, membership, monitors, backup }) {
  const own = membership?.members.find((member) => member.address === membership.own);
  if (overview.access !== "write" || overview.leaving || !status || (HAS_MONITORS && !monitors) || !backup || !own)
    return [];
  /** @type {(id: string, href: string, isDone: boolean, title: string, about: string) => Step} */
  const step = (id, href, isDone, title, about) => ({ id, href, isDone, title, about: isDone ? "" : about });
  const steps = [
    step(
      "alerts",
      "#/settings/alerts",
      Boolean(status.alerts?.contact),
      "Get alerts on your phone",
      "Until then, nobody tells you when something fails.",
    ),
    step(
      "monitor",
      "#/monitors/add",
      Boolean(monitors?.some((it) => it.own)),
      "Add a monitor",
      "Watch a website, a device or a nightly backup.",
    ),
    step(
      "friend",
      "#/settings/invite",
      overview.member_count > 1,
      "Invite a friend",
      "Only another home can tell you that yours is offline.",
    ),
    step(
      "backup",
      "#/settings/backup",
      Boolean(backup.made_at),
      "Download a backup",
      `It brings back your place${withMonitors(" and your monitors")} if the board dies.`,
    ),
  ].filter((it) => HAS_MONITORS || it.id !== "monitor");
  return steps.every((it) => it.isDone) ? [] : steps;
}

/** @param {{steps: Step[], onHide: () => void}} props */
export function NextSteps({ steps, onHide }) {
  const aside = caption(html`${countDone(steps)} <button class="quiet" onClick=${onHide}>Hide</button>`);
  return html`<${Card} id="steps" title="Next steps" aside=${aside}><${Checklist} steps=${steps} /><//>`;
}
