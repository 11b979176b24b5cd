// What a holder has received: the sum, the last payout and the next, and a chart and a list of all payouts.

import { ask } from "./api.js";
import { addCoins, coins, count, duration, expected, roughCoins, utcDate, utcMoment } from "./format.js";
import { useOverview, usePolled } from "./live.js";
import { TaxExport } from "./tax-export.js";
import { download, useControls } from "./tools.js";
import { Card, Problem, hint, html, legend, useState } from "./ui.js";

/** @import { Income, Masternode, Payout } from "./types.js" */

const ROWS_AT_FIRST = 5;
/** A year of weekly payouts. */
const BARS_MAX = 53;
/** Fewer bars would be too wide, so empty ones fill the chart. */
const BARS_MIN = 12;
/** The stages in which a board has no registration. */
const UNREGISTERED = ["ending", "ended", "not_sent", "refused"];

/** @param {{id: string, title: string, value: unknown, unit?: unknown, notes?: unknown[]}} props */
export const Figure = ({ id, title, value, unit, notes = [] }) => html`<div id=${id}>
  <dt>${title}</dt>
  <dd class="figure">${value} ${unit && html`<span class="unit">${unit}</span>`}</dd>
  ${notes.map((note) => note && html`<dd class="soft small">${note}</dd>`)}
</div>`;

/** A word that stands before a figure. @param {string} text */
export const qualifier = (text) => html`<span class="unit">${text} </span>`;

/**
 * When the next payout comes, as a figure and its small print.
 * @param {Income["next"]} next @param {number} now @returns {[string, string]}
 */
export function describeNext(next, now) {
  if (!next) return ["not announced", "The maintainers have not said when they pay."];
  const { due_at, is_overdue, is_planned } = next;
  if (is_overdue && !is_planned) return ["not announced", "The maintainers have not said when they pay again."];
  if (is_overdue) return ["overdue", `It was due on ${utcDate(due_at)}. Shares do not expire.`];

  const condition = is_planned ? "" : ", if they pay as last time";
  if (due_at <= now + 1000) return ["due now", `Expected since ${utcMoment(due_at)}${condition}`];
  return [expected(due_at, now).replace("about ", ""), `Expected after ${utcMoment(due_at)}${condition}`];
}

/** @param {Income} income @param {Masternode} masternode @param {number} now @returns {[string, string]} */
function describeOwnNext({ next, estimate, is_complete, missing }, { registration, quorum }, now) {
  const isCatchingUp = !is_complete && missing === 0;
  if (!next && isCatchingUp) return ["not known yet", "This board is still reading the maintainers' reports."];
  // Unless the maintainers name an amount, there is no estimate even for a board that has earned.
  if (!estimate && UNREGISTERED.includes(registration.stage)) {
    return next?.amount
      ? ["none", "This board is no longer registered."]
      : ["unknown", "This board is no longer registered. Its unpaid shares still count."];
  }

  const [due, note] = describeNext(next, now);
  if (!next || quorum.state !== "stalled") return [due, note];
  if (next.due_at > now) return [due, `${note}, if the network goes on by then. Your shares stay.`];
  return ["delayed", "It waits until the network goes on. Your shares stay."];
}

/** @param {{income: Income, masternode: Masternode}} props */
export function Earnings({ income, masternode }) {
  const { unit, total, is_complete, since, known_since, last, estimate } = income;
  const [due, dueNote] = describeOwnNext(income, masternode, useOverview().time);
  const isForOldShares = estimate && UNREGISTERED.includes(masternode.registration.stage);
  const oldShares = isForOldShares && "The registration has ended. This pays the shares from before that.";
  const noLast = is_complete && !known_since ? "none yet" : "none known";
  const exactly = roughCoins(total) === coins(total) ? "" : `${coins(total)} `;

  return html`<${Card} id="income" title="Your earnings">
    <dl class="money">
      <${Figure} id="total" title="Received in all" unit=${unit}
        value=${[!is_complete && qualifier("at least"), roughCoins(total)]}
        notes=${[since !== null && `${exactly}in ${count(income.count, "payout")} since ${utcDate(since)}`]} />
      <${Figure} id="last-payout" title="Last payout" unit=${last?.amount && unit}
        value=${last ? (last.amount ? roughCoins(last.amount) : "unknown") : noLast}
        notes=${[last && `on ${dateOf(last)}`]} />
      <${Figure} id="next-payout" title="Next payout" value=${due}
        notes=${[estimate && html`<b>about ${coins(estimate)} ${unit}</b>`, oldShares, dueNote]} />
    </dl>
    ${income.missing > 0 && hint(`This board cannot tell what you got for ${count(income.missing, "period")}. Your wallet shows it.`)}
    ${known_since && hint(`This board knows only the payouts for the time from ${utcDate(known_since)} on.`)}
    ${hint("The coin's maintainers report these amounts. They cover all boards with your reward address. Only your wallet proves that they have arrived.")}
  <//>`;
}

/** @param {Payout} payout */
function dateOf({ mined_at, reported_at, ends_at }) {
  const time = mined_at ?? reported_at ?? ends_at;
  return utcDate(time) === utcDate(Date.now()) ? utcMoment(time) : utcDate(time);
}

/** One bar for each payout. The list below has the same figures. @param {{payouts: Payout[], unit: string}} props */
export function Chart({ payouts, unit }) {
  const bars = payouts.slice(0, BARS_MAX).reverse();
  const highest = Math.max(...bars.map((payout) => Number(payout.amount)));
  if (bars.length < 2 || highest === 0) return null;

  const format = (/** @type {number} */ amount) => `${roughCoins(amount.toFixed(8))} ${unit}`;
  const [first, last] = [bars[0], bars[bars.length - 1]].map(dateOf);
  const spare = Array.from({ length: Math.max(0, BARS_MIN - bars.length) }, () => html`<i class="spare" />`);
  const columns = bars.map((payout) => {
    if (payout.amount === null) return html`<i class="unknown" title="${dateOf(payout)}: unknown" />`;
    const amount = Number(payout.amount);
    return html`<i style=${{ height: `${(100 * amount) / highest}%` }} title="${dateOf(payout)}: ${format(amount)}" />`;
  });
  return html`<div id="chart" role="img" aria-label="${count(bars.length, "payout")} of up to ${format(highest)}">
    ${hint(format(highest))}
    <div class="bars">${spare}${columns}</div>
    ${legend(spare.length > 0 ? "" : first, last)}
  </div>`;
}

/**
 * One entry for each payout, as the total counts them. The node lists one for each reward address.
 * @param {Payout[]} rows @returns {{payout: Payout, parts: Payout[]}[]}
 */
function joinParts(rows) {
  /** @type {Map<number, Payout[]>} */
  const periods = new Map();
  for (const row of rows) periods.set(row.from, [...(periods.get(row.from) ?? []), row]);

  return [...periods.values()].map((parts) => {
    if (parts.length === 1) return { payout: parts[0], parts: [] };
    const amount = addCoins(parts.map((part) => part.amount ?? "0"));
    return { payout: { ...parts[0], amount, address: null }, parts };
  });
}

/**
 * A payout, which opens to show where to find it. It has `parts` if it went to several addresses.
 * @param {{payout: Payout, parts?: Payout[], unit: string}} props
 */
export function PayoutRow({ payout, parts = [], unit }) {
  const { amount, address, transactions, data } = payout;
  const partFacts = parts.map(
    (part) => html`<dt>${coins(part.amount ?? "0")} ${unit} paid to</dt>
      <dd>${part.address ? html`<code>${part.address}</code>` : "another of your addresses"}</dd>`,
  );
  const missing = payout.reported_at === null ? "not reported" : "unknown";
  const facts = Object.entries({
    "Paid to": address,
    [transactions.length > 1 ? "In one of these transactions" : "Transaction"]: transactions.join(" "),
    "Data of the transaction": data,
  });

  return html`<li><details>
    <summary class="spread">
      <span>${dateOf(payout)} <code class="soft small">${transactions[0] && `${transactions[0].slice(0, 8)}…`}</code></span>
      ${amount === null ? html`<span class="soft">${missing}</span>` : html`<b>${coins(amount)} ${unit}</b>`}
    </summary>
    <dl class="small">
      <dt>For the time</dt><dd>${utcMoment(payout.begins_at)} to ${utcMoment(payout.ends_at)}</dd>
      ${partFacts}
      ${facts.map(([label, value]) => value && html`<dt>${label}</dt><dd><code>${value}</code></dd>`)}
    </dl>
  </details></li>`;
}

/** @param {Income} props */
export function Payouts({ unit, total, missing, last }) {
  const { network } = useOverview();
  const [limit, setLimit] = useState(ROWS_AT_FIRST);
  const { Button, problem } = useControls();
  const { answer, error } = usePolled("v1/payouts", 600, total, missing, JSON.stringify(last));
  /** @type {Payout[]} */
  const payouts = answer?.payouts ?? [];
  const rows = joinParts(payouts);

  const save = async () => download(`payouts-${network}.csv`, (await ask("v1/payouts?csv=1")).csv);
  return html`<${Card} id="payouts" title="Payouts" aside=${html`<${Button} id="csv" action=${save}>Download as CSV<//>`}>
    ${problem}<${Problem} error=${error} />
    <${Chart} payouts=${rows.map((row) => row.payout)} unit=${unit} />
    <ul class="rows payouts">
      ${rows.slice(0, limit).map((row) => html`<${PayoutRow} key=${row.payout.from} ...${row} unit=${unit} />`)}
    </ul>
    ${rows.length > limit && html`<button id="all-payouts" onClick=${() => setLimit(Infinity)}>Show all</button>`}
    ${answer?.unlisted > 0 && hint(`The total also has ${count(answer.unlisted, "older payout")}.`)}
    ${hint("Days are in UTC.")}
    <${TaxExport} ...${{ unit, payouts }} />
  <//>`;
}

/** @param {{id: string, title: string, shares: Masternode["shares"]["week"]}} props */
function Period({ id, title, shares }) {
  const { round_ms } = useOverview();
  if (!shares) return html`<div id=${id}><dt>${title}</dt><dd class="soft">Not known yet.</dd></div>`;

  const { percent, rounds, missed_rounds } = shares;
  const presence =
    missed_rounds > 0
      ? html`<span class="over">Earned nothing for ${duration(missed_rounds * round_ms)}</span>`
      : rounds > 0 && "Nothing missed";
  return html`<${Figure} id=${id} title=${title} value="${Number(percent.toPrecision(3))} %" notes=${[presence]} />`;
}

/** @param {Masternode["shares"]} props */
export const Share = ({ today, week }) => html`<${Card} id="share" title="Your share of the rewards">
  <dl class="pair"><${Period} id="today" title="Today" shares=${today} /><${Period} id="week" title="Last 7 days" shares=${week} /></dl>
  ${week?.paid_to.map((address) => html`<p class="payee small">Earned for <code>${address}</code></p>`)}
  ${hint("It grows with your weight, and with the time for which this board runs. Days are in UTC.")}
<//>`;
