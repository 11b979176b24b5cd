// The maintainer's screen on a coin's reader: what needs a person, the money, the readers, and the members.

import { coins, list, moment, number, percent, roughCoins } from "./format.js";
import { Banner, Health } from "./health.js";
import { Figure, describeNext } from "./income.js";
import { useOverview, usePolled } from "./live.js";
import { Badge, Quorum, READER_STATES } from "./network-state.js";
import { WaitingNotices } from "./notices.js";
import { Card, caption, hint, html, sentence } from "./ui.js";
import { Ways } from "./ways.js";

/** @import { Maintainer } from "./types.js" */

const READER_BADGES = { ...READER_STATES, unconfirmed: ["idle", "not known yet"] };

/** @param {Maintainer["next_payout"]} next @param {number} now */
function describeDue({ due_at, is_overdue, is_delayed, amount }, now) {
  if (due_at === null) return "unknown";
  if (is_delayed) return "delayed";
  return describeNext({ due_at, is_overdue: !!is_overdue, is_planned: true, amount }, now)[0];
}

/** @param {Maintainer} props */
function Money({ unit, owed, next_payout: next, wallet }) {
  const { time, canWrite } = useOverview();
  /** @param {string | null} amount */
  const money = (amount) => (amount ? { value: roughCoins(amount), unit } : { value: "unknown" });

  return html`<${Card} id="money" title="Payouts">
    <dl class="money">
      <${Figure} id="owed" title="Owed" ...${money(owed.amount)} notes=${[owed.message]} />
      <${Figure} id="next-payout" title="Next payout" value=${describeDue(next, time)}
        notes=${[next.amount && html`<b>${coins(next.amount)} ${unit}</b>`, next.message]} />
      <${Figure} id="balance" title="Balance" ...${canWrite ? money(wallet.balance) : { value: "hidden" }}
        notes=${[wallet.message]} />
    </dl>
  <//>`;
}

/** @param {Maintainer} props */
function Readers({ readers, ledger, reorganisation: last }) {
  const rows = readers.map(
    ({ name, own, host, state, height }) => html`<li data-state=${state}>
      <p class="spread"><b>${name}${own && " (you)"}</b><${Badge} state=${READER_BADGES[state]} /></p>
      ${hint(`${host} · ${height === null ? "height unknown" : `counts up to block ${number(height)}`}`)}
      ${own && hint(ledger.message)}
    </li>`,
  );
  return html`<${Card} id="readers" title="The readers' ledgers">
    <ul class="rows">${rows}</ul>
    ${last && hint(`The coin's blocks ${number(last.first_height)} to ${number(last.last_height)} were replaced on ${moment(last.noticed_at)}.`)}
  <//>`;
}

/** @param {Maintainer} props */
function Voters({ quorum, missing_voters: missing, ports }) {
  const { state, spare_weight, weight, message } = quorum;
  const spare = spare_weight === null ? (state === "stalled" ? "none" : "unknown") : number(spare_weight);
  const known = ports.open + ports.closed;
  const figures = html`<dl class="pair">
    <${Figure} id="spare" title="Weight that may fail" value=${spare}
      unit=${spare_weight !== null && `of ${number(weight)}`} />
    <${Figure} id="ports" title="Open ports" value=${known > 0 ? number(ports.open) : "unknown"}
      unit=${known > 0 && `of ${number(known)} known`} />
  </dl>`;
  return html`<${Quorum} ...${{ quorum, figures }}>
    ${hint(message)} ${state === "safe" && missing && hint(missing.message)} ${hint(ports.message)}
  <//>`;
}

/** @param {Maintainer} props */
function Versions({ versions, release }) {
  const all = versions.reduce((sum, it) => sum + it.weight, 0);
  return html`<${Card} id="versions" title="Versions" aside="by weight">
    ${versions.map(
      ({ version, weight }) => html`<div>
        <p class="spread"><span>${version}</span><span>${percent(weight / all)} ${caption(`${number(weight)} of ${number(all)}`)}</span></p>
        <div class="tally" aria-hidden="true"><span style=${{ width: `${(100 * weight) / all}%` }} /></div>
      </div>`,
    )}
    <p id="release"><b>The release.</b> ${release.message}</p>
  <//>`;
}

/** @param {{live: import("./live.js").Live}} props */
export function MaintainerScreen({ live }) {
  const overview = useOverview();
  const { answer, error, problem } = usePolled("v1/maintainer", 10, overview.access);
  /** @type {Maintainer | null} */
  const screen = answer;
  // If the board does not answer at all, the frame of the page says so.
  const trouble = !live.error && error && html`<${Health} live=${live} onlyTrouble />${problem}`;
  if (!screen) return trouble;

  const { headline, needs, unknown } = screen;
  const tone = needs.length > 0 ? "warn" : unknown.length > 0 ? "idle" : "good";
  const known = needs.length > 0 ? "Each has its step below." : "Payouts, readers and voters are in order.";
  const lines = [unknown.length > 0 ? `Not known here: ${list(unknown)}` : known];
  const banner = html`<${Banner} tone=${tone} title=${headline} lines=${lines}><${Ways} overview=${overview} /><//>`;
  const rows = needs.map(
    ({ code, title, step }) => html`<li data-need=${code}><p><b>${title}</b></p>${hint(sentence(step))}</li>`,
  );
  // An answer that could not be renewed says nothing about the present.
  return html`
    ${error || live.error ? trouble : banner}
    <div class="view ${error ? "old" : ""}">
      ${needs.length > 0 && html`<${Card} id="needs" title="Needs you"><ul class="rows">${rows}</ul><//>`}
      <${WaitingNotices} />
      <${Money} ...${screen} />
      <div class="columns">
        <div><${Readers} ...${screen} /></div>
        <div><${Voters} ...${screen} /><${Versions} ...${screen} /></div>
      </div>
    </div>`;
}
