// The line that says whether all is well, and what to do if not.

import { advise } from "./advice.js";
import { session } from "./api.js";
import { count, list, when } from "./format.js";
import { Icon, html, sentence } from "./ui.js";
import { Ways, isEverybodyUp } from "./ways.js";

/** @import { Live } from "./live.js" */
/** @import { Monitor, Overview } from "./types.js" */
/**
 * `details` are the node's own words, for whoever has a terminal.
 * @typedef {{tone: "good" | "warn" | "bad" | "idle", title: string, lines: string[], details?: string[], link?: [string, string]}} Summary
 */

/** @type {Record<string, Summary["tone"]>} */
const TONES = { starting: "idle", syncing: "idle", halted: "bad", storage_failed: "bad" };
/** @type {Record<string, Summary>} */
const LEAVING = {
  asked: {
    tone: "idle",
    title: "You have asked to leave",
    lines: ["Keep this board running until the others have agreed."],
    link: ["See who has", "#/settings/leave"],
  },
  still_needed: {
    tone: "idle",
    title: "You have almost left",
    lines: ["The others still need this board's vote. Keep it running a little longer."],
  },
  left: { tone: "idle", title: "This board has left the network", lines: ["You can switch it off."] },
};
/** The advice for these reasons guesses at a cause, so it is left out when the board knows the cause. */
const FOLLOW_FROM_SILENCE = [
  "no_peers",
  "few_peers",
  "votes_missing",
  "no_seal",
  "no_blocks",
  "port_lost",
  "tips_differ",
];
/** How long the board may be silent after a change, before we call that trouble. */
const RESTART_MS = 60000;
const SIGNS = {
  good: "M7 12.5l3.5 3.5L17 9",
  warn: "M12 7v6M12 17v.01",
  bad: "M8 8l8 8M16 8l-8 8",
  idle: "M7 12h.01M12 12h.01M17 12h.01",
};

/** @param {Overview} overview */
export function joinCode(overview) {
  return overview.reasons.find((reason) => reason.kind === "joining" || reason.kind === "rejected")?.code;
}

/** @param {string[]} names */
const are = (names) => `${list(names)} ${names.length === 1 ? "is" : "are"}`;

/** @param {Live} live @returns {Summary | null} */
function connection({ overview, receivedAt, isFresh, error }) {
  if (!error)
    return overview && isFresh
      ? null
      : { tone: "idle", title: "Asking the board…", lines: ["Waiting for its answer."] };
  if (error.status === 0 && Date.now() - session.changedAt < RESTART_MS)
    return { tone: "idle", title: "The board is restarting", lines: ["This page goes on by itself."] };
  const old = overview ? [`What you see below is from ${when(receivedAt)}. The page keeps trying.`] : [];
  if (error.status !== 0)
    return { tone: "bad", title: "The board refuses to answer", lines: [error.message, error.action, ...old] };
  return {
    tone: "bad",
    title: "The board does not answer",
    lines: ["Check that it has power, and that this device is in the same network.", ...old],
  };
}

/** @param {Overview} overview @returns {Summary | null} */
function ownTrouble(overview) {
  const { health, reasons, leaving } = overview;
  const isBroken = TONES[health] === "bad";
  if (leaving && !isBroken && (leaving !== "asked" || health === "healthy")) return LEAVING[leaving];
  const code = isBroken ? undefined : joinCode(overview);
  if (health === "healthy" && !code) return null;
  const faults = reasons.filter((it) => it.health !== "healthy" || it.kind === "cause").map(advise);
  const stage = reasons.map(advise).find((it) => it.code === code);
  if (stage) {
    // A wrong clock keeps a newcomer out. That it has no peers and no blocks is part of joining.
    const clock = faults.filter((it) => it.code === "clock").map((it) => it.text);
    const tone = stage.kind === "rejected" ? "warn" : "idle";
    return { tone, title: stage.title, lines: [stage.text, ...clock], details: reasons.map((it) => it.text) };
  }
  if (faults.length === 1 && faults[0].code === "votes_missing" && isEverybodyUp(overview)) {
    const text =
      "Every board answers, but too few of them vote, so nothing new can be saved. After a restore that takes a few minutes. If it lasts, ask the others what their pages say.";
    return { tone: "warn", title: "Waiting for votes", lines: [text], details: reasons.map((it) => it.text) };
  }
  const [{ title = "This board needs attention", link = undefined } = {}] = faults;
  const isExplained = faults.some((it) => ["line_down", "members_unreachable", "no_ipv4"].includes(it.code));
  return {
    tone: TONES[health] ?? "warn",
    title,
    link,
    lines: faults.filter((it) => !(isExplained && FOLLOW_FROM_SILENCE.includes(it.code))).map((it) => it.text),
    details: faults.flatMap((it) => it.detail ?? []),
  };
}

/** @param {Overview} overview @param {Monitor[] | undefined} monitors @returns {Summary} */
function surroundings(overview, monitors) {
  const { reasons, tasks } = overview;
  // That a stranger is away is no trouble of this board's owner.
  const members = overview.public ? [] : overview.members;
  const hints = reasons.map(advise);
  const lines = hints.filter((it) => it.kind === "progress" || it.kind === "cause").map((it) => it.text);
  const own = (/** @type {string} */ state) =>
    monitors?.filter((it) => it.own && it.state === state).map((it) => it.name) ?? [];
  const [down, unwatched, up] = [own("down"), own("unknown"), own("up")];
  const unknown = members.filter((it) => it.unknown).map((it) => it.name);
  const away = members.filter((it) => it.state === "away" && !it.unknown).map((it) => it.name);
  if (down.length > 0) {
    const title = down.length === 1 ? `${down[0]} is down` : `${down.length} of your monitors are down`;
    return {
      tone: "bad",
      title,
      lines: [away.length > 0 ? `Also, ${are(away)} away.` : "This board itself is well.", ...lines],
    };
  }
  const warning = hints.find((it) => it.kind === "warning");
  if (warning) return { tone: "warn", title: warning.title, lines: [warning.text, ...lines] };
  const broken = tasks.filter((task) => task.down !== null);
  if (broken.length > 0) {
    const details = broken.map((task) => `The task ${task.name} is down: ${task.down}`);
    return {
      tone: "warn",
      title: "A part of this board is down",
      lines: ["If this lasts, restart the board.", ...lines],
      details,
    };
  }
  if (unknown.length > 0) return { tone: "warn", title: `This board gets no answer from ${list(unknown)}`, lines };
  if (away.length > 0) {
    const advice = `This board is well. Ask ${away.length === 1 ? "the owner" : "their owners"} to check power and internet.`;
    return { tone: "warn", title: `${are(away)} away`, lines: [advice, ...lines] };
  }
  if (overview.public) {
    const running = `Nodes that are up: ${overview.members_up} of ${overview.member_count}.`;
    const isMember = overview.members.some((it) => it.own);
    return {
      tone: isMember ? "good" : "idle",
      title: isMember ? "All is well" : "This board is not a member",
      lines: [running, ...lines],
    };
  }
  const homes = members.filter((it) => it.state === "up" || (it.state === "new" && it.own)).length;
  if (!monitors)
    return {
      tone: "good",
      title: "The network is well",
      lines: [`${count(homes, "home")} ${homes === 1 ? "is" : "are"} up.`, ...lines],
    };
  if (members.length === 1 && up.length === 0)
    return { tone: "good", title: "All is well", lines: ["Your board runs, and is the only home so far.", ...lines] };
  const counts = [count(homes, "home"), ...(up.length > 0 ? [count(up.length, "monitor")] : [])];
  const unsure = unwatched.length > 0 ? ` Nothing is known yet of ${list(unwatched)}.` : "";
  return {
    tone: "good",
    title: "All is well",
    lines: [`${list(counts)} ${homes + up.length === 1 ? "is" : "are"} up.${unsure}`, ...lines],
  };
}

/**
 * Without `monitors` it speaks only of the network. `onlyTrouble` shows only what makes a view untrue or useless.
 * @param {{live: Live, monitors?: Monitor[], onlyTrouble?: boolean, children?: unknown}} props
 */
export function Health({ live, monitors, onlyTrouble, children }) {
  const { overview } = live;
  const trouble = connection(live) ?? (overview && ownTrouble(overview));
  if (onlyTrouble && overview && (!trouble || trouble.tone === "idle")) return null;
  return html`<${Banner} ...${trouble ?? (overview && surroundings(overview, monitors))}>
    ${overview && !live.error && html`<${Ways} overview=${overview} />`}${children}
  <//>`;
}

/** @param {{texts: string[]}} props */
export function Details({ texts }) {
  return (
    texts.length > 0 &&
    html`<details class="soft small"><summary class="opens">Technical details</summary>${texts.map((it) => html`<p>${sentence(it)}</p>`)}</details>`
  );
}

/** @param {Summary & {children?: unknown}} props */
export function Banner({ tone, title, lines, details = [], link, children }) {
  // Only the title is announced: the reasons count seconds, and a screen reader would never stop reading them.
  return html`<section id="health" class=${tone} aria-label="Health">
    <${Icon} path=${SIGNS[tone]} />
    <div>
      <p class="title" role="status">${title}</p>
      ${lines.map((line) => html`<p class="soft">${sentence(line)}</p>`)}
      ${link && html`<p><a href=${link[1]}>${link[0]}</a></p>`}
      <${Details} texts=${details} />
      ${children}
    </div>
  </section>`;
}
