// The homes, that is the members, each with its state, its ping, and its last 30 days.

import { byName, count, day, delay, duration, moment, percent } from "./format.js";
import { isUp } from "./health.js";
import { useOverview, usePolled } from "./live.js";
import { Card, hint, html, legend, softText } from "./ui.js";

/** @import { Days, Member, Past } from "./types.js" */

/** The median latency that stands for more than 500 ms. */
const SLOW = 65535;

/** @param {Member} member @param {number} now */
function state(member, now) {
  const length = member.since === null ? "" : ` for ${duration(now - member.since * 1000)}`;
  if (member.unknown) return `unknown${length}`;
  if (member.state === "away") return `away${length}`;
  if (member.state === "new" && member.own) return "just joined";
  if (member.state !== "up") return member.state === "new" ? "not heard yet" : member.state;
  if (member.own) return "up";
  if (member.silent) return "no answer";
  if (!member.connected) return "up, not connected";
  return member.round_trip_ms === null ? "up" : `up · ${delay(member.round_trip_ms)}`;
}

/** @param {number | null} present */
function tone(present) {
  if (present === null) return "idle";
  return present >= 0.99 ? "good" : present >= 0.8 ? "warn" : "bad";
}

/** The words for verdicts and causes. A verdict says more. @type {Record<string, string>} */
const CAUSES = {
  off: "off",
  cut_off: "reached nobody",
  power_off: "power was off",
  line_down: "internet down",
  stopped: "stopped",
  unreachable: "unreachable",
};

/** @param {Past["outages"][number]} outage */
function outageRow(outage) {
  const length = `${outage.is_exact ? "" : "about "}${duration(outage.to - outage.from)}${outage.is_ongoing ? " so far" : ""}`;
  const why = CAUSES[outage.verdict ?? ""] ?? CAUSES[outage.cause] ?? "cause unknown";
  const cause = outage.confirmed ? why : "only one member says so";
  return html`<li class="spread"><span>${moment(outage.from)} · ${cause}</span><span>${length}</span></li>`;
}

/**
 * The figure leaves out an outage that has only one witness, or no date. Beside such an outage it would mislead.
 * @param {Past} past @param {boolean} isAway
 */
function presence({ present_month: part, outages, undecided }, isAway) {
  if (part === null) return "presence unknown";
  const hasGaps = isAway || outages.length > 0 || undecided > 0;
  const isIncomplete = (part === 1 && hasGaps) || outages.some((it) => it.is_ongoing && !it.confirmed);
  return isIncomplete ? "presence partly unknown" : `${percent(part)} present`;
}

/** @param {{past: Past, days: number[], isAway: boolean}} props */
function Month({ past, days, isAway }) {
  const isKnown = past.present_month !== null;
  const present = presence(past, isAway);
  const median = past.median_latency_ms;
  const ping = median === null ? "" : ` · ping ${median === SLOW ? "> 500" : `≤ ${median}`} ms`;
  const outages = past.outages.length;
  const marks = past.present.map(
    (part, index) =>
      html`<span class=${tone(part)} title="${day(days[index], "UTC")}: ${part === null ? "unknown" : percent(part)}" />`,
  );
  const doubt =
    past.undecided > 0 ? `contact lost ${count(past.undecided, "time")}` : isKnown && !isAway && "no outages";
  const list = html`<details class="soft small">
    <summary class="spread">
      <span>${present}${ping}</span>
      <span class="opens">${outages < 10 ? count(outages, "outage") : "last 10 outages"}</span>
    </summary>
    <ul>${past.outages.map(outageRow)}</ul>
  </details>`;
  return html`<div class="days" role="img" aria-label="Last ${days.length} days: ${present}">${marks}</div>
    ${outages === 0 ? legend(`${present}${ping}`, doubt) : list}`;
}

/** @param {Member} member @param {Days | null} month @param {number} now */
function row(member, month, now) {
  const { name, own, votes, unknown, silent } = member;
  const past = month?.members.find((it) => it.name === name);
  return html`<li key=${name} data-name=${name}>
    <p class="spread">
      <span>
        <b>${name}</b>
        ${own && html` <span class="tag">yours</span>`}
        ${!votes && html` <span class="tag">no vote</span>`}
      </span>
      <span class="state ${unknown || (silent && member.state === "up") ? "soft" : member.state}">${state(member, now)}</span>
    </p>
    ${month && past && html`<${Month} past=${past} days=${month.days} isAway=${member.state === "away"} />`}
  </li>`;
}

export function Members() {
  const { members, member_count: total, canWrite, reasons, seal, time } = useOverview();
  const up = members.filter(isUp).length;
  const away = members.filter((it) => it.state === "away").length;
  const isOffline = reasons.some((it) => it.code === "line_down");
  const mayRemove = members.some((it) => it.own && it.votes);
  const month = usePolled("overview/days", 30, total, up, away, seal?.index ? 1 : 0).answer;
  const aside = members.length > 0 && `${isOffline ? "" : `${up} of ${members.length} up · `}last 30 days`;
  const link =
    total === 1
      ? html`<a href="#/settings/start-over">Join a friend</a>`
      : mayRemove && html`<a href="#/settings/members">Remove a member</a>`;
  return html`<${Card} id="members" title="Homes" aside=${aside}>
    <ul class="rows">${[...members].sort(byName).map((it) => row(it, month, time))}</ul>
    ${members.length === 0 && softText("The board cannot list any members at present.")}
    ${members.length > 0 && total > members.length && hint(`These are ${members.length} of ${total}.`)}
    ${canWrite && total > 0 && html`<p class="spread"><a href="#/settings/invite">Invite a friend</a>${link}</p>`}
  <//>`;
}
