// The public list of masternodes, for visitors without a login. `#/node/ADDRESS` or `#/node/NAME` shows one node,
// and `#/reward/ADDRESS` all nodes of one reward address, each with the payouts to that address.

import { coins, count, duration, moment, number, roughCoins } from "./format.js";
import { Banner, say } from "./health.js";
import { Chart, Figure, PayoutRow, describeNext, qualifier } from "./income.js";
import { usePublic } from "./live.js";
import { NoticeCard } from "./notices.js";
import { Field, typed } from "./tools.js";
import { Card, Header, Main, Problem, hint, html, renderPage, useState } from "./ui.js";

/** @import { Payout, PublicList } from "./types.js" */
/** @typedef {PublicList["masternodes"][number]} Node */

const ROWS_AT_FIRST = 25;
/** The node refuses more rows, and longer texts. */
const ROWS_MAX = 500;
const SEARCH_CHARS_MAX = 200;
const STANDINGS = { active: "active", away: "away", new: "never seen", leaving: "leaving", void: "excluded" };

/** @param {PublicList} list @param {boolean} isUnanswered */
function summarize({ begins_at, sealed_at, is_overdue, active, total, locked, unit }, isUnanswered) {
  if (sealed_at === null && begins_at > Date.now())
    return say("idle", "This network has not begun", `It begins on ${moment(begins_at)}.`);
  if (sealed_at === null) return say("idle", "No round is sealed yet", `The network began on ${moment(begins_at)}.`);

  const age = `What you see is from ${moment(sealed_at)}.`;
  if (isUnanswered) return say("warn", "This list may be out of date", "The node that shows it does not answer.", age);
  if (is_overdue) {
    const causes = "Either too few masternodes run, so that payouts wait, or the node that shows this list is cut off.";
    return say("warn", "The network may be standing still", causes, age);
  }

  const title = `${number(active)} of ${count(total, "masternode")} active`;
  return say("good", title, `As of ${moment(sealed_at)}. Their collateral is ${coins(locked)} ${unit}.`);
}

/** @param {PublicList} props */
function Offer({ unit, collateral, weight_max, earnings, next_payout }) {
  const [due, dueNote] = describeNext(next_payout, Date.now());
  return html`<${Card} id="offer" title="Run a masternode">
    <dl class="money">
      <${Figure} id="cost" title="One node needs" value=${coins(collateral)} unit=${unit}
        notes=${[`They stay yours. With up to ${weight_max} times these coins, a node earns up to ${weight_max} times as much.`]} />
      <${Figure} id="earned" title="A node with ${coins(collateral)} earned" unit=${earnings && unit}
        value=${earnings ? [qualifier("about"), coins(earnings.per_weight)] : "nothing yet"}
        notes=${[earnings && `in ${duration(earnings.period_ms)} of running, by the last payouts`]} />
      <${Figure} id="next-payout" title="Next payout" value=${due}
        notes=${[next_payout?.amount && html`<b>${roughCoins(next_payout.amount)} ${unit} for all nodes</b>`, dueNote]} />
    </dl>
    ${hint("The coin's maintainers pay and report the rewards. They can change or end them.")}
  <//>`;
}

/** @param {Node} node */
function rewardLink({ reward, reward_id }, isWhole = false) {
  if (!reward_id) return "none";
  const text = reward ?? "its reward address";
  const shown = isWhole || !reward ? text : `${text.slice(0, 8)}…${text.slice(-4)}`;
  return html`<a href="#/reward/${encodeURIComponent(reward ?? reward_id)}"><code>${shown}</code></a>`;
}

/** A phone shows only the columns that are not `wide`. @param {{list: PublicList, isOld: boolean}} props */
function Table({ list: { masternodes, all_shares, unit }, isOld }) {
  const row = (/** @type {Node} */ it) => html`<tr key=${it.address} data-address=${it.address}>
    <td><a href="#/node/${it.address}"><b>${it.name}</b></a></td>
    <td><span class="state ${isOld ? "" : it.standing}">${isOld && "was "}${STANDINGS[it.standing]}</span></td>
    <td class="amount">${it.weight}</td>
    <td class="amount">${Number(((100 * it.shares) / (all_shares || 1)).toPrecision(3))} %</td>
    <td class="wide amount">${it.paid ? `${roughCoins(it.paid)} ${unit}` : "–"}</td>
    <td class="wide">${rewardLink(it)}</td>
  </tr>`;

  return html`<table>
    <thead><tr>
      <th scope="col">Node</th><th scope="col">State</th><th scope="col" class="amount">Weight</th>
      <th scope="col" class="amount">Share, 7 days</th>
      <th scope="col" class="wide amount">Last payout to its address</th><th scope="col" class="wide">Reward address</th>
    </tr></thead>
    <tbody>${masternodes.map(row)}</tbody>
  </table>`;
}

/** The whole payouts, or the parts of one reward address. @param {PublicList} props */
function Payouts({ payouts, payee, unit }) {
  /** @type {Payout[]} */
  const all = payouts.map((it, index) => ({
    ...it,
    amount: payee ? payee.amounts[index] : it.amount,
    address: null,
    transactions: it.transaction && !it.data ? [it.transaction] : [],
  }));
  // An address has no part in the payouts from before its first node.
  const rows = all.filter((_, index) => all.slice(index).some((it) => it.amount !== "0"));
  const atLeast = payee?.amounts.includes(null) ? "at least " : "";
  const sum = payee && `${atLeast}${coins(payee.total)} ${unit} in the last ${count(rows.length, "payout")}`;

  return html`<${Card} id="payouts" title=${payee ? "Payouts to this reward address" : "Payouts to all nodes"}>
    ${sum && rows.length > 0 && html`<p><b>${sum}</b></p>`}
    ${payee && html`<${Chart} payouts=${rows} unit=${unit} />`}
    <ul class="rows payouts">${rows.map((it) => html`<${PayoutRow} key=${it.from} payout=${it} unit=${unit} />`)}</ul>
    ${hint(rows.length > 0 ? "The coin's maintainers report these amounts." : "The coin's maintainers have reported none so far.")}
  <//>`;
}

/** @param {{node: Node}} props */
const NodeFacts = ({ node }) => html`<dl class="facts">
  <dt>Address</dt><dd><code>${node.address}</code></dd>
  ${node.owner && html`<dt>${node.owner.includes(":") ? "Collateral" : "Owner"}</dt><dd><code>${node.owner}</code></dd>`}
  <dt>Rewards to</dt><dd>${rewardLink(node, true)}</dd>
</dl>`;

function NoList() {
  const how = 'On a coin\'s network, its owner can turn it on with `public_list = "on"`.';
  return html`<${Header} title="Masternodes" />
    <main><${Banner} ...${say("idle", "This node shows no public list", how)} /></main>`;
}

function Unavailable() {
  const why = "The node that shows it does not run, or is busy. This page tries again by itself.";
  return html`<${Header} title="Masternodes" />
    <main><${Banner} ...${say("warn", "This list is not available at the moment", why)} /></main>`;
}

/** @param {{route: string}} props what stands after `#/` */
function List({ route }) {
  const [search, setSearch] = useState("");
  const [limit, setLimit] = useState(ROWS_AT_FIRST);
  // Anybody can send a link, so only letters, digits and a colon get from the address into a request.
  const [, kind, address] = /^(node|reward)\/([\w:.-]{1,200})$/.exec(route.replaceAll("%3A", ":")) ?? [];
  const query = kind ? `${kind}=${address}` : `search=${encodeURIComponent(search.trim())}`;
  const path = `overview/masternodes?limit=${limit}&${query}`;

  const { answer, answeredPath, error } = usePublic(path);
  /** @type {PublicList | null} */
  const list = answer;
  if (error?.status === 404) return html`<${NoList} />`;
  if (!list && error && error.status !== 400) return html`<${Unavailable} />`;
  if (!list) return html`<main><${Problem} error=${error} /></main>`;

  const { matching, masternodes } = list;
  const isRefused = error?.status === 400;
  const isOld = (Boolean(error) && !isRefused) || list.is_overdue;
  // While a search is typed, the last rows stay. Those of another link must not.
  const isAnswered = answeredPath.includes(kind ? `&${query}` : "&search=");
  const table = html`
    ${matching > 0 && html`<${Table} ...${{ list, isOld }} />`}
    ${matching > limit && limit < ROWS_MAX && html`<button onClick=${() => setLimit(Math.min(limit * 5, ROWS_MAX))}>Show more</button>`}`;

  const everybody = html`
    <${NoticeCard} notices=${list.notices} doubt=${list.why_notices_incomplete} />
    <${Offer} ...${list} />
    <${Card} id="directory" title="Masternodes" aside=${number(matching)}>
      <${Field} type="search" label="Find yours by its address, owner or reward address"
        maxlength=${SEARCH_CHARS_MAX} value=${search} onInput=${typed(setSearch)} />
      ${isRefused && html`<${Problem} error=${error} />`}
      ${matching === 0 && hint("None matches, so check the address. A new registration can take some hours to show here.")}
      ${table}
    <//>
    <${Payouts} ...${list} />`;
  const chosen = html`
    <a class="back" href="#/">← All masternodes</a>
    <${Card} id="directory" title=${kind === "node" ? "Masternode" : "Masternodes of one reward address"} aside=${kind === "reward" && number(matching)}>
      ${kind === "node" && matching === 1 ? html`<${NodeFacts} node=${masternodes[0]} />` : html`<p><code>${address}</code></p>`}
      ${matching === 0 && hint(kind === "node" || list.payee ? "No masternode has this address or name. Check it, or search the whole list." : "This is not a reward address.")}
      ${table}
    <//>
    ${list.payee && html`<${Payouts} ...${list} />`}`;

  document.title = `Masternodes of ${list.network}`;
  return html`<${Header} title=${document.title} />
    <${Main} view=${route}>
      ${(!kind || isOld) && html`<${Banner} ...${summarize(list, Boolean(error) && !isRefused)} />`}
      <div class="view">${isAnswered && (kind ? chosen : everybody)}</div>
    <//>`;
}

const draw = () => renderPage(html`<${List} route=${location.hash.slice("#/".length)} />`);
addEventListener("hashchange", draw);
draw();
