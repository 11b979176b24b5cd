// What waits for the owner: requests to join, decisions, an update, alerts that cannot arrive, and the node's hints.

import { ask } from "./api.js";
import { describeChanges } from "./backup.js";
import { Decisions, UpgradeVote, hasVote, openVotes } from "./decisions.js";
import { moment } from "./format.js";
import { Details, advise } from "./health.js";
import { useOverview } from "./live.js";
import { Card, Problem, hint, html, sentence, softText, useState } from "./ui.js";

/** @import { Send } from "./decisions.js" */
/** @import { Membership, Monitor, Overview, Status, Updates } from "./types.js" */
/** @typedef {{status?: Status, membership?: Membership, monitors?: Monitor[], update?: Updates, backup?: import("./backup.js").LastBackup, refresh: () => void}} Facts */
/** @typedef {ReturnType<typeof advise>} Need */

const TIP = /** @type {const} */ ({ kind: "tip" });

/**
 * Makes the needs whose button leads to one card of the settings.
 * @type {(code: string, button: string) => (title: string, text: string, more?: Partial<Need>) => Need[]}
 */
const needAt = (code, button) => (title, text, more) => [
  { code, title, text, link: [button, `#/settings/${code}`], ...more },
];

/** @param {Facts["status"]} status @param {boolean} asksForContact */
function alertNeeds(status, asksForContact) {
  if (!status?.alerts) return [];
  const { contact, muted_until, watchers, is_sending, error } = status.alerts;
  const need = needAt("alerts", contact ? "See alerts" : "Set up alerts");
  if (!contact) return asksForContact ? need("You get no alerts", "Nobody can tell you when something fails.") : [];
  if (error) return need("An alert could not be sent", "Check the address, and send a test.", { detail: error });
  if (!is_sending && watchers.length === 0)
    return need(
      "No board sends your alerts",
      "The program that sends them runs neither here nor on another member's board.",
    );
  return muted_until ? need("Alerts are muted", `You get none until ${moment(muted_until)}.`, TIP) : [];
}

/** @param {Facts["update"]} update @param {boolean} haveStopped whether a hint says so */
function updateNeeds(update, haveStopped) {
  const version = update?.waiting?.can_allow && update.waiting.version;
  const need = needAt("update", "See the update");
  // A version that only waits for its turn needs nobody.
  if (version && version !== update.allowed && !(update.policy === "auto" && update.automatic))
    return need(`Version ${version} is ready`, "It is installed when you allow it.");
  return update?.problem && !haveStopped
    ? need("The last search for updates failed", "The board tries again by itself.", TIP)
    : [];
}

/** @param {Facts["backup"]} backup @param {boolean} asksForFirst false while the next steps do that */
function backupNeeds(backup, asksForFirst) {
  const need = needAt("backup", "Download a backup");
  if (backup?.outdated.length) return need("Your backup is out of date", describeChanges(backup));
  if (!backup || backup.made_at || !asksForFirst) return [];
  return need("You have no backup", "If the board dies, you have to start again.", TIP);
}

/**
 * `total` counts what the owner should act on, and so leaves out the tips and the votes that are cast.
 * @param {Overview} overview @param {Facts} facts @param {boolean} asksForContact false while the next steps do that
 */
export function findNeeds(overview, { status, update, membership, backup }, asksForContact) {
  const hints = overview.reasons.filter((it) => it.health === "healthy").map(advise);
  const haveStopped = hints.some((it) => it.code === "updates_stopped");
  const all = [
    ...updateNeeds(update, haveStopped),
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
const Row = ({ need: { code, title, text, link, detail }, send }) => html`<li data-need=${code}>
  <p><b>${title}</b></p>
  ${hint(sentence(text))}
  <${Details} texts=${detail ? [detail] : []} />
  ${link && html`<div class="fields"><a class="button" href=${link[1]}>${link[0]}</a></div>`}
  ${code === "upgrade_ready" && send && html`<${UpgradeVote} send=${send} />`}
</li>`;

/** @param {{needs: ReturnType<typeof findNeeds>, facts: Facts}} props */
export function Needs({ needs: { tasks, tips, total }, facts: { membership, refresh } }) {
  const { canWrite } = useOverview();
  // Not `useControls`, which would ignore a quick second vote.
  const [error, setError] = useState(null);
  /** @type {Send} */
  const post = (path, body) =>
    ask(path, body)
      .then(() => setError(null), setError)
      .then(refresh);
  const send = canWrite ? post : null;
  const rows = (/** @type {Need[]} */ some) =>
    html`<ul class="rows">${some.map((it) => html`<${Row} need=${it} send=${send} />`)}</ul>`;
  const aside = html`<span role="status">${total > 0 && html`<span class="tag urgent">${total} open</span>`}</span>`;
  return html`<${Card} id="needs" title="Needs you" aside=${aside}>
    ${total === 0 && softText("Nothing to do at the moment.")}
    ${membership && html`<${Decisions} ...${{ membership, send }} />`}
    <${Problem} error=${error} />
    ${rows(tasks)}
    ${tips.length > 0 && html`<details id="tips"><summary class="opens small">Good to know (${tips.length})</summary>${rows(tips)}</details>`}
  <//>`;
}
