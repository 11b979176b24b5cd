// The list of monitors and its parts. They ask the node nothing, so any view can show them.

import { byName, count, day, delay, duration, moment, percent } from "./format.js";
import { useOverview } from "./live.js";
import { Fold, html, legend, sentence, softText } from "./ui.js";

/** @import { Incident, Monitor, MonitorSummary, Period } from "./types.js" */

const STATES = ["down", "unknown", "up", "paused"];

/** @param {MonitorSummary} monitor */
export function linkTo({ member, name }) {
  return `#/monitors/${encodeURIComponent(member)}/${encodeURIComponent(name)}`;
}

/**
 * Such as "1 down · 7 up".
 * @param {MonitorSummary[]} monitors
 */
export function countStates(monitors) {
  const amounts = STATES.map((state) => monitors.filter((it) => it.state === state).length);
  return amounts.flatMap((amount, index) => (amount ? `${amount} ${STATES[index]}` : [])).join(" · ");
}

/**
 * The node's reason for a state, without the command that it names when no probes are made.
 * @param {string} reason
 */
export function inOwnWords(reason) {
  return reason.replace(/: `hypernode watch`.*/, " at present");
}

/**
 * Says how long the target was watched, unless that is nearly all of the time.
 * @param {Period[]} periods @param {number} now
 */
function uptime(periods, now) {
  const up = periods.reduce((sum, it) => sum + it.up_seconds, 0);
  const known = periods.reduce((sum, it) => sum + it.down_seconds, up);
  if (!known) return "not watched";
  return `${percent(up / known)} up${known * 1000 > 0.95 * (now - periods[0].from) ? "" : ` in ${duration(known * 1000)}`}`;
}

/**
 * A column for each period. It is filled only as far as its time is known.
 * @param {{periods: Period[], unit: "hour" | "day", now: number}} props
 */
function Bar({ periods, unit, now }) {
  const columns = periods.map((period) => {
    const { from, up_seconds: up, down_seconds: down } = period;
    const elapsed = Math.min((now - from) / 1000, unit === "day" ? 86400 : 3600);
    /** @param {string} tone @param {number} seconds */
    const part = (tone, seconds) =>
      seconds > 0 &&
      html`<i class=${tone} style=${{ height: `${(100 * seconds) / Math.max(elapsed, up + down)}%` }} />`;
    return html`<span title="${unit === "day" ? day(from, "UTC") : moment(from)}: ${uptime([period], from + elapsed * 1000)}">
      ${part("bad", down)}${part("good", up)}
    </span>`;
  });
  return html`<div class="uptime">
    <div class="bar" aria-hidden="true">${columns}</div>
    ${legend(uptime(periods, now), `last ${count(periods.length, unit)}`)}
  </div>`;
}

/**
 * A monitor's hours and days. On its first day they would be nearly all grey, so it shows its last probes.
 * @param {{monitor: MonitorSummary, now: number, hasHours?: boolean}} props
 */
export function Past({ monitor: { probes, hours, days }, now, hasHours }) {
  if (!probes)
    return html`${hasHours && html`<${Bar} periods=${hours} unit="hour" now=${now} />`}
      <${Bar} periods=${days} unit="day" now=${now} />`;
  const columns = probes.map(
    ([at, isUp]) =>
      html`<span title="${moment(at)}: ${isUp ? "up" : "down"}"><i class=${isUp ? "good" : "bad"} /></span>`,
  );
  const extent = probes.length > 1 ? `last ${probes.length} results` : probes.length ? "last result" : "no result yet";
  return html`<div class="uptime">
    <div class="bar probes" aria-hidden="true">${columns}</div>
    ${legend(days.some((it) => it.up_seconds + it.down_seconds) && uptime(days, now), extent)}
  </div>`;
}

/** @param {Monitor} props */
function Sparkline({ times, state }) {
  const values = times.map(([, ms]) => ms);
  const top = Math.max(1, ...values);
  const points = values.map((ms, index) => `${(index + 1) / values.length} ${1 - ms / top}`);
  const path = `M0 ${1 - values[0] / top}L${points.join("L")}`;
  return html`<div class="plot sparkline soft small ${state === "up" ? "line-0" : ""}"
    title="Response times, up to ${delay(top)}">
    <svg viewBox="0 0 1 1" preserveAspectRatio="none" aria-hidden="true">
      <path class="area" d="${path}V1H0z" /><path class="curve" d=${path} />
    </svg>
    ${state === "up" && delay(values[values.length - 1])}
  </div>`;
}

export function NoMonitors() {
  const { public: isPublic, reasons } = useOverview();
  if (reasons.some((it) => it.code === "restoring"))
    return softText("Any monitors that you had come back when this board has caught up with its network.");
  if (isPublic)
    return softText(
      "A coin's network takes no monitors, since anybody could read their targets. A network among friends does.",
    );
  return softText(
    "None yet. The homes can watch a website, a device or a nightly job for you, and tell you when it fails.",
  );
}

/** @param {{incidents: Incident[], now: number}} props */
export function Incidents({ incidents, now }) {
  const rows = incidents.map(
    ({ from, to, reason, sealed_by }) => html`<li>
      <p class="spread">
        <span>${moment(from)} ${sealed_by.length > 0 && html`<span class="final small">sealed</span>`}</span>
        <span class=${to ? "" : "over"}>${duration((to ?? now) - from)}${!to && " so far"}</span>
      </p>
      <p class="content soft small">${sentence(reason)}</p>
    </li>`,
  );
  return html`<ul class="rows">${rows}</ul>`;
}

/** @param {{monitor: Monitor | MonitorSummary, now: number}} props */
function Row({ monitor, now }) {
  const { name, member, state, down_since, incidents } = monitor;
  const full = "target" in monitor ? monitor : null;
  const failing = full?.homes.find((home) => home.state === "down");
  const remark = full?.reason ?? (state === "up" && failing && `seen from ${failing.member}: ${failing.reason}`);
  return html`<li data-name=${name}>
    <div class="subject">
      <p class="spread">
        <b>${full ? html`<a href=${linkTo(monitor)}>${name}</a>` : name}</b>
        <span class="state ${state}">${state}${state === "down" && down_since && ` for ${duration(now - down_since)}`}</span>
      </p>
      <p class="clipped soft small">
        ${[!full?.own && member, full?.definition.public && "public", full && (full.target || "job")].filter(Boolean).join(" · ")}
      </p>
      ${remark && html`<p class="content small ${state === "down" ? "over" : ""}">${sentence(inOwnWords(remark))}</p>`}
    </div>
    <${Past} ...${{ monitor, now }} />
    ${full && full.times.length > 0 && html`<${Sparkline} ...${full} />`}
    ${
      !full &&
      incidents.length > 0 &&
      html`<${Fold} class="small" title="Latest incidents"><${Incidents} ...${{ incidents, now }} /><//>`
    }
  </li>`;
}

/**
 * Lists what is down first. A full monitor links to its view; a public summary has its incidents.
 * @param {{monitors: (Monitor | MonitorSummary)[], now: number, limit?: number}} props
 */
export function MonitorList({ monitors, now, limit }) {
  const sorted = [...monitors].sort((a, b) => STATES.indexOf(a.state) - STATES.indexOf(b.state) || byName(a, b));
  return html`<ul class="rows monitors">${sorted.slice(0, limit).map((it) => html`<${Row} key=${linkTo(it)} monitor=${it} now=${now} />`)}</ul>`;
}
