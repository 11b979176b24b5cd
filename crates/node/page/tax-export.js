// The list of payouts as a file for a tax return, for one tax year or for all time.

import { ask } from "./api.js";
import { count, utcDate } from "./format.js";
import { useOverview } from "./live.js";
import { Field, Outcome, download, typed, useControls } from "./tools.js";
import { hint, html, useState } from "./ui.js";

/** @import { Income, Payout } from "./types.js" */

const DAY_SECONDS = 86_400;
/** The choices beside the years. In some countries a tax year does not begin in January. */
const ALL_TIME = "all";
const OTHER_DAYS = "days";

/** The years in which there were payouts, the latest first. @param {Payout[]} payouts */
function listYears(payouts) {
  const times = payouts.map((payout) => payout.mined_at ?? payout.reported_at ?? payout.ends_at);
  return [...new Set(times.map((time) => new Date(time).getUTCFullYear()))];
}

/** The query for the payouts from the first of these days to the end of the last. @param {string[]} days */
function queryDays([first, last]) {
  if (first > last) throw new Error("the first day is after the last");
  const startOf = (/** @type {string} */ day) => Date.parse(day) / 1000;
  return { since: String(startOf(first)), until: String(startOf(last) + DAY_SECONDS) };
}

/** What a file lacks. @param {Income} income of the time that the file covers */
function describeGaps({ is_complete, missing, known_since }) {
  const gaps = [
    missing > 0 && `The file lacks the amount of ${count(missing, "period")}. Your wallet shows it.`,
    !is_complete && missing === 0 && "This board is still working out your payouts. Download the file again later.",
    known_since && `It has only the payouts for the time from ${utcDate(known_since)} on.`,
  ];
  return gaps.filter(Boolean).join(" ");
}

/** A tax tool finds a coin's prices by its ticker. @param {{unit: string, payouts: Payout[]}} props */
export function TaxExport({ unit, payouts }) {
  const { network } = useOverview();
  const { Form, Button, problem, result } = useControls();
  const [period, setPeriod] = useState(ALL_TIME);

  /** @param {{layout: string, ticker: string, first: string, last: string}} values */
  async function save({ layout, ticker, first, last }) {
    const isByDays = period === OTHER_DAYS;
    const days = isByDays ? [first, last] : [`${period}-01-01`, `${period}-12-31`];
    const query = new URLSearchParams({
      csv: "1",
      // The maintainers may have named a ticker with small letters.
      ticker: ticker === unit ? unit : ticker.trim().toUpperCase(),
      ...(layout && { layout }),
      ...(period !== ALL_TIME && queryDays(days)),
    });
    const answer = await ask(`v1/payouts?${query}`);

    const time = isByDays ? days.join("-to-") : period !== ALL_TIME && period;
    download(`${["payouts", network, time, layout].filter(Boolean).join("-")}.csv`, answer.csv);
    return describeGaps(answer);
  }

  const dayFields = html`
    <${Field} type="date" name="first" label="First day" required min="1970-01-01" max="9999-12-31" />
    <${Field} type="date" name="last" label="Last day" required min="1970-01-01" max="9999-12-31" />`;
  return html`<details id="tax-export">
    <summary>For a tax return</summary>
    <${Form} action=${save}>
      <label>Tax year
        <select name="period" value=${period} onChange=${typed(setPeriod)}>
          <option value=${ALL_TIME}>All years</option>
          ${listYears(payouts).map((year) => html`<option key=${year} value=${year}>${year}</option>`)}
          <option value=${OTHER_DAYS}>From one day to another</option>
        </select>
      </label>
      ${period === OTHER_DAYS && dayFields}
      <label>Tax tool
        <select name="layout">
          <option value="koinly">Koinly</option>
          <option value="bittytax">BittyTax</option>
          <option value="">None: a spreadsheet</option>
        </select>
      </label>
      <${Field} name="ticker" label="The coin's ticker" required maxlength="10" autocapitalize="characters"
        defaultValue=${unit === "coins" ? "" : unit} />
      ${hint("If a row has no amount, fill it in from your wallet.")}
      ${problem}<${Outcome} tone="warn" text=${result} />
      <${Button}>Download<//>
    <//>
  </details>`;
}
