// The first screen on a public network. It answers a holder's questions: is all well, what have I received, when am I
// paid next, and where does my registration stand?

import { Restoring } from "./backup.js";
import { expected } from "./format.js";
import { summarizeChange } from "./guide.js";
import { Banner, Health, advise, say } from "./health.js";
import { useFacts } from "./home.js";
import { Earnings, Payouts, Share } from "./income.js";
import { LogIn } from "./login.js";
import { Needs, findNeeds } from "./needs.js";
import { OwnNotices } from "./notices.js";
import { Registered, Registering, useMasternode } from "./registration.js";
import { caution, html } from "./ui.js";

/** @import { Summary } from "./health.js" */
/** @import { Masternode, Monitor, Overview, Reason } from "./types.js" */

const NO_INCOME = "This board cannot read its list of payouts at present. Your wallet shows what you have received.";

/** @type {Record<string, Summary["tone"]>} */
const STAGE_TONES = { refused: "bad", ending: "warn", ended: "warn", founder: "warn" };

/** The health reasons that `/v1/masternode` tells in more detail. */
const REGISTRATION_REASONS = [
  "registration_refused",
  "registration_ended",
  "registration_differs",
  "observer",
  "still_needed",
  "dropped",
];
const isAboutRegistration = (/** @type {Reason} */ reason) => REGISTRATION_REASONS.includes(reason.code);

/** @param {Overview} overview @param {Masternode} masternode @param {Monitor[]} monitors @returns {Summary} */
function summarize(overview, { registration, warnings, quorum, ledger, why_no_earnings, change }, monitors) {
  const guidance = summarizeChange(change);
  if (guidance && (change?.is_begun || ["new_board", "reward"].includes(change?.kind ?? ""))) return guidance;
  const { stage, title, message, next, next_at } = registration;
  // The IP address of a home changes often. That costs nothing, so it is only among the tips.
  // An active board that is not heard has a reason with a title of its own.
  const elsewhere = ["ip_differs", stage === "active" && "not_heard"];
  const cautions = warnings.filter((it) => !elsewhere.includes(it.code)).map((it) => `${it.message} ${it.action}`);
  const offersKey = warnings.some((it) => it.code === "new_key");
  /** @type {Summary["link"]} */
  const link = offersKey ? ["Get a new key", "#/settings/start-over/new-key"] : undefined;
  if (stage !== "active") {
    const due = next_at === null ? "" : ` Expected ${expected(next_at, overview.time)}.`;
    const tone = STAGE_TONES[stage] ?? (cautions.length > 0 ? "warn" : "idle");
    return { tone, title, lines: [message, ...(next ? [next + due] : []), ...cautions], link };
  }
  if (cautions.length > 0) return { ...say("warn", "Check your registration", ...cautions), link };
  const warning = overview.reasons.map(advise).find((it) => it.kind === "warning");
  if (warning) {
    const { title, text, detail, link } = warning;
    return { ...say("warn", title, text.replace(`${title}: `, "")), details: detail ? [detail] : [], link };
  }
  const down = monitors.find((it) => it.own && it.state === "down");
  if (down) return { ...say("bad", `${down.name} is down`), link: ["See your monitors", "#/monitors"] };
  if (overview.tasks.some((it) => it.down !== null))
    return say("warn", "A part of this board is down", "If this lasts, restart the board.");
  const doubts = [...(quorum.state === "safe" ? [] : [quorum.message]), ...(ledger.fresh ? [] : [ledger.message])];
  /** @type {Summary["link"]} */
  const toNetwork = ["See how the network is", "#/network"];
  if (quorum.state === "stalled") return { ...say("warn", "The network stands still", ...doubts), link: toNetwork };
  if (why_no_earnings) return say("warn", "This board earns nothing", why_no_earnings, ...doubts);
  if (guidance) return guidance;
  return doubts.length > 0
    ? { ...say("idle", title, message, ...doubts), link: toNetwork }
    : say("good", "All is well", "This board is running and earning.", ...(next ? [next] : []));
}

/**
 * Before the launch nothing moves for hours, so the first line says when the network begins.
 * @param {Summary} summary @param {Overview} overview @returns {Summary}
 */
function addLaunch(summary, { round, reasons }) {
  const wait = !round && reasons.find((it) => it.code === "clock" && it.kind === "progress");
  return wait ? { ...summary, lines: [wait.text, ...summary.lines] } : summary;
}

/** What can be said without the owner's facts. @param {Overview} overview @returns {Summary} */
function summarizeForGuest({ reasons, members, access }) {
  const lines = access === "none" ? ["Log in to see its registration and its earnings."] : [];
  const reason = reasons.find(isAboutRegistration) ?? reasons.find((it) => it.kind === "warning");
  if (reason) return say("warn", reason.title, ...lines);
  return { tone: "idle", title: `This board is ${members.some((it) => it.own) ? "a" : "not a"} member`, lines };
}

/** Holders register on the ledger, so none of them decides who gets in. @param {import("./needs.js").Facts} facts */
function withoutAdmission(facts) {
  return { ...facts, membership: facts.membership && { ...facts.membership, requests: [] } };
}

/** @param {Masternode} masternode */
function hasShares({ registration, shares }) {
  return registration.stage === "active" || Boolean(shares.week?.shares);
}

/** @param {{live: import("./live.js").Live, overview: Overview}} props */
export function MasternodeHome({ live, overview }) {
  const facts = withoutAdmission(useFacts(overview));
  const { masternode, error, problem, refresh } = useMasternode();
  const reasons = overview.reasons.filter((it) => !isAboutRegistration(it));
  const hasTrouble = !live.isFresh || reasons.some((it) => it.health !== "healthy");
  // An answer that could not be renewed says nothing about the present.
  const summary =
    masternode && !error ? summarize(overview, masternode, facts.monitors ?? []) : summarizeForGuest(overview);
  /** A phone shows the second column below the first. @param {Masternode} masternode */
  function columns(masternode) {
    const { registration, shares } = masternode;
    const { stage, cause } = registration;
    const props = { masternode, onSaved: refresh };
    const isRegistered = stage === "active" || stage === "ending";
    // The first line says these already.
    const isShown = (/** @type {Reason} */ it) =>
      (it.title === summary.title && !hasTrouble) || it.code === "quorum_thin";
    const needs = findNeeds({ ...overview, reasons: reasons.filter((it) => !isShown(it)) }, facts, true);
    const share = hasShares(masternode) && html`<${Share} key="share" ...${shares} />`;
    return [
      html`
        ${hasTrouble && (stage !== "active" || reasons.length < overview.reasons.length) && html`<p id="standing" class="card"><b>${summary.title}</b>${summary.lines.join(" ")}</p>`}
        ${!isRegistered && cause !== "voided" && cause !== "restored" && html`<${Registering} key="steps" ...${props} />`}
        ${shares.income?.last && html`<${Payouts} key="payouts" ...${shares.income} />`}
        ${!shares.income?.last && share}`,
      html`
        ${!needs.isEmpty && html`<${Needs} ...${{ needs, facts }} />`}
        ${shares.income?.last && share}
        <${Registered} key="entry" ...${props} />`,
    ];
  }
  const age = live.error || error ? "old" : "";
  const banner = hasTrouble
    ? html`<${Health} live=${{ ...live, overview: { ...overview, reasons } }} />`
    : html`<${Banner} ...${addLaunch(summary, overview)} />`;
  const income = masternode?.shares.income;
  const earnings = html`<div class="view ${age}"><${Earnings} ...${{ income, masternode }} /></div>`;
  const cards = masternode && columns(masternode).map((column) => html`<div>${column}</div>`);
  return html`
    ${banner}
    ${!live.error && problem}
    <${Restoring} />
    <${OwnNotices} />
    ${overview.access === "none" && html`<div class="view"><${LogIn} /></div>`}
    ${income === null && caution(NO_INCOME)}
    ${income && (hasShares(masternode) || income.last) && earnings}
    ${cards && html`<div class="view columns ${age}">${cards}</div>`}
  `;
}
