// The line that says whether all is well, and what to do if not.

import { session } from "./api.js";
import { count, isOrAre, list, when } from "./format.js";
import { listUnanswered } from "./live.js";
import { Fold, Icon, html, sentence, softText } from "./ui.js";
import { Ways, isEverybodyUp } from "./ways.js";

/** @import { Live } from "./live.js" */
/** @import { Member, Monitor, Overview, Reason } from "./types.js" */
/**
 * `details` are the node's own words, for whoever has a terminal.
 * @typedef {{tone: "good" | "warn" | "bad" | "idle", title: string, lines: string[], details?: string[], link?: [string, string]}} Summary
 */

/** @type {Record<string, Summary["tone"]>} */
const TONES = { starting: "idle", syncing: "idle", halted: "bad", storage_failed: "bad" };
/** @type {Record<string, Summary>} */
const LEAVING = {
  asked: {
    ...say("idle", "You have asked to leave", "Keep this board running until the others have agreed."),
    link: ["See who has", "#/settings/leave"],
  },
  still_needed: say(
    "idle",
    "You have almost left",
    "The others still need this board's vote. Keep it running a little longer.",
  ),
  left: say("idle", "This board has left the network", "You can switch it off."),
};
/** The advice for these reasons guesses at a cause, so it is left out when the board knows the cause. */
const FOLLOW_FROM_SILENCE = [
  "no_peers",
  "few_peers",
  "open_ports_missing",
  "votes_missing",
  "no_seal",
  "no_blocks",
  "port_lost",
  "tips_differ",
];
/** How long the board may be silent after a change, before we call that trouble. */
const RESTART_MS = 60000;
/** What the routes tell, by the second part of their paths. @type {Record<string, string>} */
const SUBJECTS = {
  backup: "the state of your backup",
  days: "the last 30 days",
  masternode: "your registration",
  members: "the members",
  monitors: "the monitors",
  notices: "notices and polls",
  payouts: "your payouts",
  settings: "your settings",
  status: "the board's status",
  update: "updates",
};
const SIGNS = {
  good: "M7 12.5l3.5 3.5L17 9",
  warn: "M12 7v6M12 17v.01",
  bad: "M8 8l8 8M16 8l-8 8",
  idle: "M7 12h.01M12 12h.01M17 12h.01",
};

/**
 * Without advice, the node's own text is shown, since it has the names and figures. Otherwise that text is the `detail`.
 * @param {Reason} reason
 * @returns {{code: string, title: string, text: string, detail?: string, link?: [string, string], kind?: Reason["kind"]}}
 */
export function advise({ code, kind, title, advice, link, text }) {
  return { code, kind, title, link: link ?? undefined, text: advice ?? text, detail: advice ? text : undefined };
}

/** The banner and the list of homes both count by this. @param {Member} member */
export function isUp({ state, silent, own }) {
  return (state === "up" && !silent) || (state === "new" && own);
}

/** @param {Overview} overview */
export function joinCode(overview) {
  return overview.reasons.find((reason) => reason.kind === "joining" || reason.kind === "rejected")?.code;
}

/** @param {Summary["tone"]} tone @param {string} title @param {string[]} lines @returns {Summary} */
export function say(tone, title, ...lines) {
  return { tone, title, lines };
}

/** @param {Live} live @returns {Summary | null} */
function connection({ overview, receivedAt, isFresh, error }) {
  if (!error) return overview && isFresh ? null : say("idle", "Asking the board…", "Waiting for its answer.");
  if (error.status === 0 && Date.now() - session.changedAt < RESTART_MS)
    return say("idle", "The board is restarting", "This page goes on by itself.");
  const old = overview ? [`What you see below is from ${when(receivedAt)}. The page keeps trying.`] : [];
  if (error.status !== 0) return say("bad", "The board refuses to answer", error.message, error.action, ...old);
  return say(
    "bad",
    "The board does not answer",
    "Check that it has power, and that this device is in the same network.",
    ...old,
  );
}

/** @param {Overview} overview @returns {Summary | null} */
function ownTrouble(overview) {
  const { health, reasons, leaving } = overview;
  const isBroken = TONES[health] === "bad";
  if (leaving && !isBroken && (leaving !== "asked" || health === "healthy")) return LEAVING[leaving];
  const code = isBroken ? undefined : joinCode(overview);
  if (health === "healthy" && !code) return null;
  const faults = reasons.filter((it) => it.health !== "healthy" || it.kind === "cause").map(advise);
  const details = reasons.map((it) => it.text);
  const port = !isBroken && reasons.map(advise).find((it) => it.code === "port_blocked");
  if (port) return { ...say("warn", port.title, port.text), link: port.link, details };
  const stage = reasons.map(advise).find((it) => it.code === code);
  if (stage) {
    // A wrong clock keeps a newcomer out. That it has no peers and no blocks is part of joining.
    const clock = faults.filter((it) => it.code === "clock").map((it) => it.text);
    const tone = stage.kind === "rejected" ? "warn" : "idle";
    return { tone, title: stage.title, lines: [stage.text, ...clock], details };
  }
  const lacksVotes =
    health !== "starting" && faults.length === 1 && ["votes_missing", "no_seal"].includes(faults[0].code);
  if (lacksVotes && !overview.public && isEverybodyUp(overview)) {
    const text =
      "Every board answers, but too few of them vote or agree, so nothing new can be saved. After a restore that takes a few minutes. If it lasts, ask the others what their pages say.";
    return { tone: "warn", title: "Waiting for votes", lines: [text], details };
  }
  const { title = "This board needs attention", link } = faults[0] ?? {};
  const isExplained = faults.some((it) => ["line_down", "members_unreachable", "no_ipv4"].includes(it.code));
  const causes = faults.filter((fault) => !(isExplained && FOLLOW_FROM_SILENCE.includes(fault.code)));
  return {
    tone: TONES[health] ?? "warn",
    title,
    link,
    lines: [...new Set(causes.map((fault) => fault.text))],
    details: faults.flatMap((it) => it.detail ?? []),
  };
}

/** Among friends. @param {Overview} overview @param {Monitor[] | undefined} monitors @returns {Summary} */
function surroundings(overview, monitors) {
  const { members } = overview;
  const [down, unwatched, up] = ["down", "unknown", "up"].map(
    (state) => monitors?.filter((it) => it.own && it.state === state).map((it) => it.name) ?? [],
  );
  const unknown = members.filter((it) => it.unknown).map((it) => it.name);
  const away = members.filter((it) => it.state === "away" && !it.unknown).map((it) => it.name);
  const whoIsAway = `${list(away)} ${isOrAre(away.length)} away`;
  if (down.length > 0) {
    const title = down.length === 1 ? `${down[0]} is down` : `${down.length} of your monitors are down`;
    return say("bad", title, away.length > 0 ? `Also, ${whoIsAway}.` : "This board itself is well.");
  }
  const warning = overview.reasons.map(advise).find((it) => it.kind === "warning");
  if (warning) return say("warn", warning.title, warning.text);
  const details = overview.tasks
    .filter((it) => it.down !== null)
    .map((it) => `The task ${it.name} is down: ${it.down}`);
  if (details.length > 0)
    return { ...say("warn", "A part of this board is down", "If this lasts, restart the board."), details };
  if (unknown.length > 0) return say("warn", `This board gets no answer from ${list(unknown)}`);
  if (away.length > 0) {
    const owners = away.length === 1 ? "the owner" : "their owners";
    return say("warn", whoIsAway, `This board is well. Ask ${owners} to check power and internet.`);
  }
  const silent = members.filter((it) => it.state === "up" && !isUp(it)).map((it) => it.name);
  if (silent.length > 0)
    return say("warn", `This board gets no answer from ${list(silent)}`, "If that lasts, they count as away.");
  const title = monitors ? "All is well" : "The network is well";
  if (monitors && members.length === 1 && up.length === 0)
    return say("good", title, "Your board runs, and is the only home so far.");
  const homes = members.filter(isUp).length;
  const counts = [count(homes, "home"), ...(up.length > 0 ? [count(up.length, "monitor")] : [])];
  const unsure = unwatched.length > 0 ? ` Nothing is known yet of ${list(unwatched)}.` : "";
  return say("good", title, `${list(counts)} ${isOrAre(homes + up.length)} up.${unsure}`);
}

/** @param {Summary} summary @param {Overview} overview */
function addProgress(summary, { reasons }) {
  const news = reasons.filter((it) => it.kind === "progress" || it.kind === "cause");
  return { ...summary, lines: [...summary.lines, ...news.map((it) => advise(it).text)] };
}

/**
 * Without `monitors` it speaks only of the network. `onlyTrouble` shows only what makes a view untrue or useless.
 * @param {{live: Live, monitors?: Monitor[], onlyTrouble?: boolean, children?: unknown}} props
 */
export function Health({ live, monitors, onlyTrouble, children }) {
  const { overview } = live;
  const trouble = connection(live) ?? (overview && ownTrouble(overview));
  if (onlyTrouble && overview && (!trouble || trouble.tone === "idle")) return null;
  return html`<${Banner} ...${trouble ?? (overview && addProgress(surroundings(overview, monitors), overview))}>
    ${overview && !live.error && html`<${Ways} overview=${overview} />`}${children}
  <//>`;
}

/** @param {{texts: string[]}} props */
export function Details({ texts }) {
  return (
    texts.length > 0 &&
    html`<${Fold} class="soft small" title="Technical details">${texts.map((it) => html`<p>${sentence(it)}</p>`)}<//>`
  );
}

/** Says what the page could not fetch, so that no view has to. */
export function Unfetched() {
  const subjects = new Set(listUnanswered().map((path) => SUBJECTS[path.split(/[/?]/)[1]] ?? "some details"));
  if (subjects.size === 0) return null;
  return html`<p class="note warn" id="unfetched" role="status">
    Could not fetch ${list([...subjects])}. What you see may be old or incomplete. The page keeps trying.
  </p>`;
}

/** @param {Summary & {children?: unknown}} props */
export function Banner({ children, ...summary }) {
  const isUnsure = summary.tone === "good" && listUnanswered().length > 0;
  const { tone, title, lines, details = [], link } = isUnsure ? say("idle", "No trouble is known") : summary;
  // Only the title is announced: the reasons count seconds, and a screen reader would never stop reading them.
  return html`<section id="health" class=${tone} aria-label="Health">
    <${Icon} path=${SIGNS[tone]} />
    <div>
      <p class="title" role="status">${title}</p>
      ${lines.map((line) => softText(sentence(line)))}
      ${link && html`<p><a href=${link[1]}>${link[0]}</a></p>`}
      <${Details} texts=${details} />
      ${children}
    </div>
  </section>`;
}
