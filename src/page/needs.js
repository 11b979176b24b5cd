// What waits for the owner: requests to join, decisions, an update, alerts that cannot arrive, and the node's hints.

import { advise } from "./advice.js";
import { ask } from "./api.js";
import { backupNeeds } from "./backup.js";
import { Decisions, UpgradeVote, hasVote, openVotes } from "./decisions.js";
import { moment } from "./format.js";
import { Details } from "./health.js";
import { Card, Problem, hint, html, sentence, softText, useState } from "./ui.js";

/** @import { Send } from "./decisions.js" */
/** @import { Membership, Monitor, Overview, Status, Updates } from "./types.js" */
/** @typedef {{status?: Status, membership?: Membership, monitors?: Monitor[], update?: Updates, backup?: import("./backup.js").LastBackup}} Facts */
/** @typedef {ReturnType<typeof advise>} Need */

/** @param {Facts["status"]} status @param {boolean} asksForContact @returns {Need[]} */
function alertNeeds(status, asksForContact) {
  if (!status?.alerts) return [];
  const { contact, muted_until, watchers, is_sending, error } = status.alerts;
  /** @type {(title: string, text: string, button: string, more?: Partial<Need>) => Need[]} */
  const need = (title, text, button, more) => [
    { code: "alerts", title, text, link: [button, "#/settings/alerts"], ...more },
  ];
  if (!contact)
    return asksForContact
      ? need("You get no alerts", "Nobody can tell you when something fails.", "Set up alerts")
      : [];
  if (error)
    return need("An alert could not be sent", "Check the address, and send a test.", "See alerts", { detail: error });
  if (!is_sending && watchers.length === 0)
    return need(
      "No board sends your alerts",
      "The program that sends them runs neither here nor on another member's board.",
      "See alerts",
    );
  return muted_until
    ? need("Alerts are muted", `You get none until ${moment(muted_until)}.`, "See alerts", { kind: "tip" })
    : [];
}

/** @param {Facts["update"]} update @returns {Need[]} */
function updateNeeds(update) {
  const version = update?.waiting?.can_allow && update.waiting.version;
  /** @type {[string, string]} */
  const link = ["See the update", "#/settings/update"];
  // A version that only waits for its turn needs nobody.
  if (version && version !== update.allowed && !(update.policy === "auto" && update.automatic))
    return [{ code: "update", title: `Version ${version} is ready`, text: "It is installed when you allow it.", link }];
  return update?.problem
    ? [
        {
          code: "update",
          title: "The last search for updates failed",
          text: "The board tries again by itself.",
          link,
          kind: "tip",
        },
      ]
    : [];
}

/**
 * `total` counts what the owner should act on, and so leaves out the tips and the votes that are cast.
 * @param {Overview} overview @param {Facts} facts @param {boolean} asksForContact false while the next steps do that
 */
export function findNeeds(overview, { status, update, membership, backup }, asksForContact) {
  const hints = overview.reasons.filter((it) => it.health === "healthy").map(advise);
  const all = [
    ...updateNeeds(update),
    ...alertNeeds(status, asksForContact),
    ...backupNeeds(backup, asksForContact),
    ...hints.filter((it) => it.kind !== "progress" && it.kind !== "cause" && it.kind !== "silent"),
  ];
  const [tasks, tips] = [all.filter((it) => it.kind !== "tip"), all.filter((it) => it.kind === "tip")];
  const votes = membership ? openVotes(membership) : [];
  return {
    tasks,
    tips,
    isEmpty: all.length + votes.length === 0,
    total: tasks.length + votes.filter((it) => !it.voted && membership && hasVote(membership)).length,
  };
}

/** @param {{need: Need, send: Send}} props */
function Row({ need: { code, title, text, link, detail }, send }) {
  return html`<li data-need=${code}>
    <p><b>${title}</b></p>
    ${hint(sentence(text))}
    <${Details} texts=${detail ? [detail] : []} />
    ${link && html`<div class="fields"><a class="button" href=${link[1]}>${link[0]}</a></div>`}
    ${code === "upgrade_ready" && send && html`<${UpgradeVote} send=${send} />`}
  </li>`;
}

/** @param {{overview: Overview, needs: ReturnType<typeof findNeeds>, membership: Facts["membership"], onVote: () => void}} props */
export function Needs({ overview, needs: { tasks, tips, total }, membership, onVote }) {
  // Not `useAction`, which would ignore a quick second vote.
  const [error, setError] = useState(null);
  /** @type {Send} */
  const post = (path, body) =>
    ask(path, body)
      .then(() => setError(null), setError)
      .then(onVote);
  const send = overview.access === "write" ? post : null;
  const rows = (/** @type {Need[]} */ some) =>
    html`<ul class="rows">${some.map((it) => html`<${Row} need=${it} send=${send} />`)}</ul>`;
  const aside = html`<span role="status">${total > 0 && html`<span class="tag urgent">${total} open</span>`}</span>`;
  return html`<${Card} id="needs" title="Needs you" aside=${aside}>
    ${total === 0 && softText("Nothing to do at the moment.")}
    ${membership && html`<${Decisions} membership=${membership} send=${send} />`}
    <${Problem} error=${error} />
    ${rows(tasks)}
    ${tips.length > 0 && html`<details id="tips"><summary class="opens small">Good to know (${tips.length})</summary>${rows(tips)}</details>`}
  <//>`;
}
