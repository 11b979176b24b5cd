// The public list of masternodes, for visitors without a login.

import { Member } from "./directory.js";
import { coins, count, moment, number } from "./format.js";
import { Banner, Heard, say } from "./health.js";
import { usePublic } from "./live.js";
import { Field, typed } from "./tools.js";
import { Card, Header, Problem, hint, html, renderPage, useState } from "./ui.js";

function List() {
  const [search, setSearch] = useState("");
  const [limit, setLimit] = useState(25);
  /** @type {{answer: import("./types.js").PublicList?, error: object?}} */
  const { answer, error } = usePublic(`overview/masternodes?limit=${limit}&search=${encodeURIComponent(search)}`);
  if (!answer) return html`<main><${Problem} error=${error} /></main>`;
  const { unit, sealed_at, matching, all_shares, payouts } = answer;
  const isOld = error || answer.is_overdue || !sealed_at;
  const summary = say(
    isOld ? "warn" : "good",
    isOld ? "This list may be out of date" : `${number(answer.active)} of ${count(answer.total, "masternode")} active`,
    `${coins(answer.locked)} ${unit} are their collateral.`,
    sealed_at ? `As of round ${answer.round}, ${moment(sealed_at)}.` : "No round is sealed yet.",
  );
  const rows = answer.masternodes.map(
    (it) => html`<${Member} key=${it.address} row=${{ ...it, state: it.standing }}
      record=${[count(it.shares, "share"), `${number(Number(((100 * it.shares) / (all_shares || 1)).toPrecision(3)))} %`]}
      more=${{ "Last payout to that address": it.paid && `${it.paid} ${unit}` }} />`,
  );
  document.title = `Masternodes of ${answer.network}`;
  return html`<${Header} title=${document.title} />
    <main>
      <${Banner} ...${summary}>${!isOld && html`<${Heard} ...${answer} />`}<//>
      <div class="view">
        <${Card} id="directory" title="Masternodes" aside=${number(matching)}>
          <${Field} type="search" label="Find yours by its address, owner or reward address" onInput=${typed(setSearch)} />
          ${hint(matching ? "Shares are those of the last 7 days." : "None matches. A new registration shows here after some rounds.")}
          <ul class="rows">${rows}</ul>
          ${matching > limit && limit < 400 && html`<button onClick=${() => setLimit(limit * 4)}>Show more</button>`}
        <//>
        <${Card} id="payouts" title="Payouts that the maintainers report">
          ${payouts.map((it) => html`<p>${coins(it.amount)} ${unit} for rounds ${it.from} to ${it.to} <code>${it.transaction}</code></p>`)}
          ${payouts.length === 0 && hint("None so far.")}
        <//>
      </div>
    </main>`;
}

renderPage(html`<${List} />`);
