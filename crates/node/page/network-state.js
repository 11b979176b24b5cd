// How a coin's network is, and this board's work in it: its turns, the quorum, and the readers of the ledger.

import { count, duration, number, when } from "./format.js";
import { useOverview } from "./live.js";
import { useMasternode } from "./registration.js";
import { Card, hint, html, legend } from "./ui.js";

/** @import { Masternode } from "./types.js" */

const QUORUM_STATES = {
  safe: ["good", "safe"],
  thin: ["warn", "near a standstill"],
  stalled: ["bad", "standing still"],
  unknown: ["idle", "unknown"],
};
export const READER_STATES = {
  agrees: ["good", "agrees"],
  differs: ["bad", "differs"],
  unconfirmed: ["idle", "unconfirmed"],
  behind: ["warn", "is behind"],
  silent: ["warn", "does not answer"],
};

/** @param {{state: string[]}} props a tone and its words */
export function Badge({ state: [tone, text] }) {
  return html`<span class="tag badge ${tone}">${text}</span>`;
}

/** @param {{turn: Masternode["turn"], missed?: number}} props */
function Turn({ turn: { at, last_block_at, blocks, message }, missed }) {
  const now = useOverview().time;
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
        ${Boolean(missed) && html`<dd class="over small">${count(missed ?? 0, "turn")} missed in 7 days</dd>`}
      </div>
    </dl>
    ${hint(`${message.replace(/^Its next turn is in [^.]+\. ?/, "")} A turn to forge a block earns nothing extra.`)}
  <//>`;
}

/** @param {{quorum: Masternode["quorum"], figures?: unknown, children: unknown}} props */
export function Quorum({ quorum: { state, weight, heard_weight }, figures, children }) {
  const heard =
    heard_weight !== null &&
    html`<div class="heard ${QUORUM_STATES[state][0]}">
      <div class="tally" aria-hidden="true"><span style=${{ width: `${(100 * heard_weight) / weight}%` }} /><i /></div>
      ${legend(`Weight ${number(heard_weight)} of ${number(weight)} heard`, `Seals need ${number(Math.floor((2 * weight) / 3) + 1)}`)}
    </div>`;
  return html`<${Card} id="quorum" title="The network" aside=${html`<${Badge} state=${QUORUM_STATES[state]} />`}>
    ${figures}${heard}${children}
  <//>`;
}

/** @param {Masternode} props */
function Ledger({ ledger, registry }) {
  const age = { true: ["good", "up to date"], false: ["warn", "old"], null: ["idle", "unknown"] };
  const state = registry.stuck ? ["bad", "list of members stuck"] : age[`${ledger.fresh}`];
  const readers = registry.source === "ledger" ? [] : registry.readers;
  const rows = readers.map(
    ({ host, state }) => html`<li data-state=${state}>
      <p class="spread"><span>${host}</span><${Badge} state=${READER_STATES[state]} /></p>
    </li>`,
  );
  return html`<${Card} id="ledger" title="PoW ledger" aside=${html`<${Badge} state=${state} />`}>
    <p>${ledger.message}</p>
    ${
      readers.length > 0 &&
      html`
        <ul class="rows" aria-label="Readers">${rows}</ul>
        <p class="soft small" id="trust">
          These readers tell this board who is registered, and it believes what ${registry.readers_needed} of the ${readers.length} say.
          If most voters are boards like this one, that many readers could replace all voters.
        </p>`
    }
  <//>`;
}

export function NetworkState() {
  const { masternode, problem } = useMasternode();
  if (!masternode) return problem;

  const { registration, turn, shares, quorum, registry } = masternode;
  const hasTurns = ["active", "ending", "founder"].includes(registration.stage);
  const missed = shares.week?.missed_slots || shares.week?.failed_turns;
  return html`
    ${problem}
    <${Quorum} quorum=${quorum}>
      <p>${quorum.message}</p>
      ${registry.restart_keys > 0 && hint("After a standstill, the holders of its restart keys can start the network again. They could also take it over.")}
    <//>
    ${hasTurns && html`<${Turn} ...${{ turn, missed }} />`}
    <${Ledger} ...${masternode} />`;
}
