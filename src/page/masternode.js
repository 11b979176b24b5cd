// The first screen on a public network. It answers a holder's questions: where does my registration stand, when is my
// turn, what have I earned and missed, and can I rely on the network?

import { advise } from "./advice.js";
import { count, duration, expected, number, when } from "./format.js";
import { summarizeChange } from "./guide.js";
import { Banner, Health, Heard } from "./health.js";
import { useFacts } from "./home.js";
import { LogIn } from "./login.js";
import { Needs, findNeeds } from "./needs.js";
import { Registered, Registering, useMasternode } from "./registration.js";
import { Card, Problem, hint, html, useState } from "./ui.js";

/** @import { Summary } from "./health.js" */
/** @import { Masternode, Monitor, Overview, Reason, Shares } from "./types.js" */

/** @type {Record<string, Summary["tone"]>} */
const STAGE_TONES = { refused: "bad", ending: "warn", ended: "warn", founder: "warn" };
const QUORUM_STATES = {
  safe: ["good", "safe"],
  thin: ["warn", "near a standstill"],
  stalled: ["bad", "standing still"],
  unknown: ["idle", "unknown"],
};
const READER_STATES = {
  agrees: ["good", "agrees"],
  differs: ["bad", "differs"],
  unconfirmed: ["idle", "unconfirmed"],
  behind: ["warn", "is behind"],
  silent: ["warn", "does not answer"],
};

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
function summarize(overview, { registration, warnings, turn, quorum, ledger, why_no_earnings, change }, monitors) {
  const guidance = summarizeChange(change);
  if (guidance && (change?.is_begun || change?.kind === "new_board")) return guidance;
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
  if (cautions.length > 0) return { tone: "warn", title: "Check your registration", lines: cautions, link };
  const warning = overview.reasons.map(advise).find((it) => it.kind === "warning");
  if (warning)
    return {
      tone: "warn",
      title: warning.title,
      lines: [warning.text.replace(`${warning.title}: `, "")],
      details: warning.detail ? [warning.detail] : [],
      link: warning.link,
    };
  const down = monitors.find((it) => it.own && it.state === "down");
  if (down) return { tone: "bad", title: `${down.name} is down`, lines: [], link: ["See your monitors", "#/monitors"] };
  if (overview.tasks.some((it) => it.down !== null))
    return { tone: "warn", title: "A part of this board is down", lines: ["If this lasts, restart the board."] };
  const doubts = [...(quorum.state === "safe" ? [] : [quorum.message]), ...(ledger.fresh ? [] : [ledger.message])];
  if (why_no_earnings) return { tone: "warn", title: "This board earns nothing", lines: [why_no_earnings, ...doubts] };
  if (guidance) return guidance;
  if (turn.blocks === 0) return { tone: "idle", title: "Waiting for your first block", lines: [message, ...doubts] };
  return doubts.length > 0
    ? { tone: "idle", title, lines: [message, ...doubts] }
    : { tone: "good", title: "All is well", lines: [message, ...(next ? [next] : [])] };
}

/** What can be said without the owner's facts. @param {Overview} overview @returns {Summary} */
function summarizeForGuest({ reasons, members, access }) {
  const lines = access === "none" ? ["Log in to see its registration and its share."] : [];
  const reason = reasons.find(isAboutRegistration) ?? reasons.find((it) => advise(it).kind === "warning");
  if (reason) return { tone: "warn", title: advise(reason).title, lines };
  return { tone: "idle", title: `This board is ${members.some((it) => it.own) ? "a" : "not a"} member`, lines };
}

/** @param {{state: string[]}} props a tone and its words */
function Badge({ state: [tone, text] }) {
  return html`<span class="tag badge ${tone}">${text}</span>`;
}

/** @param {{id: string, title: string, shares: Shares | null}} props */
function Period({ id, title, shares }) {
  if (!shares) return html`<div id=${id}><dt>${title}</dt><dd class="soft">Not known yet.</dd></div>`;
  const { percent, rounds, blocks, missed_rounds } = shares;
  const turns = shares.missed_slots || shares.failed_turns;
  const missed = [missed_rounds && count(missed_rounds, "round"), turns && count(turns, "turn")].filter(Boolean);
  return html`<div id=${id}>
    <dt>${title}</dt>
    <dd class="figure">${number(Number(percent.toPrecision(3)))} %</dd>
    <dd class="soft small">${number(shares.shares)} of ${count(shares.all_shares, "share")}</dd>
    <dd class="soft small">in ${shares.from === shares.to ? "round" : `rounds ${number(shares.from)} to`} ${number(shares.to)}</dd>
    <dd class="soft small">${count(blocks, "block")} forged</dd>
    ${missed.length > 0 ? missed.map((it) => html`<dd class="over small">${it} missed</dd>`) : rounds > 0 && html`<dd class="soft small">Nothing missed</dd>`}
  </div>`;
}

/** @param {{shares: Masternode["shares"]}} props */
function Share({ shares }) {
  return html`<${Card} id="share" title="Your share of the rewards">
    <dl class="pair"><${Period} id="today" title="Today" shares=${shares.today} /><${Period} id="week" title="Last 7 days" shares=${shares.week} /></dl>
    ${shares.week?.paid_to.map((it) => html`<p class="payee">Earned for <code>${it}</code></p>`)}
    <p id="payout">${shares.last_payout?.message} ${shares.next_payout?.message}</p>
    ${hint("Each sealed round in which this board is heard earns as many shares as its weight. Days are in UTC.")}
  <//>`;
}

/** @param {{turn: Masternode["turn"], now: number}} props */
function Turn({ turn: { at, last_block_at, blocks, message }, now }) {
  return html`<${Card} id="turn" title="Your turns">
    <dl class="pair">
      <div>
        <dt>Next turn</dt>
        <dd class="figure">${at === null ? "not drawn" : at > now + 500 ? `in ${duration(at - now)}` : "now"}</dd>
        ${at !== null && html`<dd class="soft small">at ${when(at)}</dd>`}
      </div>
      <div id="last-block" data-blocks=${blocks}>
        <dt>Last block</dt>
        <dd class="figure">${last_block_at !== null ? `${duration(now - last_block_at)} ago` : blocks > 0 ? "unknown" : "none yet"}</dd>
        <dd class="soft small">${count(blocks, "block")} so far</dd>
      </div>
    </dl>
    ${hint(message.replace(/^Its next turn is in [^.]+\. ?/, ""))}
  <//>`;
}

/** @param {{masternode: Masternode}} props */
function Quorum({ masternode: { quorum, registry } }) {
  const { state, heard_weight, message } = quorum;
  return html`<${Card} id="quorum" title="The network" aside=${html`<${Badge} state=${QUORUM_STATES[state]} />`}>
    ${heard_weight !== null && html`<div class=${QUORUM_STATES[state][0]}><${Heard} ...${quorum} /></div>`}
    <p>${message}</p>
    ${registry.restart_keys > 0 && hint("After a standstill, the holders of its restart keys can start the network again. They could also take it over.")}
  <//>`;
}

/** @param {{masternode: Masternode}} props */
function Ledger({ masternode: { ledger, registry } }) {
  const age = { true: ["good", "up to date"], false: ["warn", "old"], null: ["idle", "unknown"] };
  const state = registry.stuck ? ["bad", "list of members stuck"] : age[`${ledger.fresh}`];
  const readers = registry.source === "ledger" ? [] : registry.readers;
  return html`<${Card} id="ledger" title="PoW ledger" aside=${html`<${Badge} state=${state} />`}>
    <p>${ledger.message}</p>
    ${
      readers.length > 0 &&
      html`
        <ul class="rows" aria-label="Readers">
          ${readers.map(
            ({ host, state }) => html`<li data-state=${state}><p class="spread">
              <span>${host}</span><${Badge} state=${READER_STATES[state]} />
            </p></li>`,
          )}
        </ul>
        <p class="soft small" id="trust">
          These readers tell this board who is registered, and it believes what ${registry.readers_needed} of the ${readers.length} say.
          If most voters are boards like this one, that many readers could replace all voters.
        </p>`
    }
  <//>`;
}

/** @param {{live: import("./live.js").Live, overview: Overview}} props */
export function MasternodeHome({ live, overview }) {
  const [votes, setVotes] = useState(0);
  const facts = useFacts(overview, votes);
  const { masternode, error, refresh } = useMasternode();
  const reasons = overview.reasons.filter((it) => !isAboutRegistration(it));
  const hasTrouble = !live.isFresh || reasons.some((it) => it.health !== "healthy");
  // An answer that could not be renewed says nothing about the present.
  const summary =
    masternode && !error ? summarize(overview, masternode, facts.monitors ?? []) : summarizeForGuest(overview);
  /** A phone shows the second column below the first. @param {Masternode} masternode */
  function columns(masternode) {
    const { registration, turn, shares } = masternode;
    const { stage, cause } = registration;
    const props = { masternode, onSaved: refresh };
    const hasTurns = stage === "ending" || stage === "founder" || (stage === "active" && turn.blocks > 0);
    // The first line and the network's card say these already.
    const isShown = (/** @type {Reason} */ it) =>
      (it.title === summary.title && !hasTrouble) || it.code === "quorum_thin";
    const needs = findNeeds({ ...overview, reasons: reasons.filter((it) => !isShown(it)) }, facts, true);
    return [
      html`
        ${hasTrouble && (stage !== "active" || reasons.length < overview.reasons.length) && html`<p id="standing" class="card"><b>${summary.title}</b>${summary.lines.join(" ")}</p>`}
        ${(!hasTurns || stage === "founder") && cause !== "voided" && html`<${Registering} key="steps" ...${props} />`}
        ${hasTurns && html`<${Turn} turn=${turn} now=${overview.time} />`}
        ${(stage === "active" || Boolean(shares.week?.shares)) && html`<${Share} shares=${shares} />`}
        <${Registered} key="entry" ...${props} />`,
      html`
        ${!needs.isEmpty && html`<${Needs} overview=${overview} needs=${needs} membership=${facts.membership} onVote=${() => setVotes((it) => it + 1)} />`}
        <${Quorum} masternode=${masternode} />
        <${Ledger} masternode=${masternode} />`,
    ];
  }
  return html`
    ${hasTrouble ? html`<${Health} live=${{ ...live, overview: { ...overview, reasons } }} />` : html`<${Banner} ...${summary} />`}
    ${!live.error && html`<${Problem} error=${error} />`}
    ${overview.access === "none" && html`<div class="view"><${LogIn} overview=${overview} /></div>`}
    ${masternode && html`<div class="view columns ${live.error || error ? "old" : ""}">${columns(masternode).map((cards) => html`<div>${cards}</div>`)}</div>`}
  `;
}
