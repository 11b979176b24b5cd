// The status page: the public monitors, for visitors without a login.

import { count, isOrAre, when } from "./format.js";
import { Banner, say } from "./health.js";
import { PUBLIC_POLL_MS, usePublic } from "./live.js";
import { MonitorList, countStates } from "./monitor-list.js";
import { Card, Header, html, renderPage } from "./ui.js";

/** @param {import("./types.js").MonitorSummary[]} monitors @param {boolean} hasFailed @param {boolean} isOld */
function summarize(monitors, hasFailed, isOld) {
  if (hasFailed)
    return say("warn", "This page has lost its connection", "The present state is unknown. The page keeps trying.");
  if (isOld) return say("idle", "Loading…");
  const [down, unknown, up] = ["down", "unknown", "up"].map(
    (state) => monitors.filter((it) => it.state === state).length,
  );
  if (down) return say("bad", `${count(down, "service")} ${isOrAre(down)} down`);
  if (unknown) return say("warn", `The state of ${count(unknown, "service")} is unknown`);
  if (up) return say("good", up === monitors.length ? "All services are up" : "All watched services are up");
  return say("idle", monitors.length ? "All monitors are paused" : "No monitor is public");
}

function Status() {
  const { answer, error, receivedAt } = usePublic("overview/monitors");
  const isOld = error !== null || Date.now() - receivedAt > 2 * PUBLIC_POLL_MS;
  /** @type {import("./types.js").MonitorSummary[]} */
  const known = answer?.monitors ?? [];
  const monitors = known.map((it) => (isOld ? { ...it, state: /** @type {const} */ ("unknown") } : it));
  document.title = answer ? `Status of ${answer.network}` : "Status";
  const summary = summarize(known, error !== null, isOld);
  if (answer) summary.lines.push(`Last updated: ${when(receivedAt)}`);
  const services = html`<div class="view ${isOld ? "old" : ""}">
    <${Card} id="monitors" title="Services" aside=${countStates(monitors)}>
      <${MonitorList} monitors=${monitors} now=${receivedAt} />
    <//>
  </div>`;
  return html`<${Header} title=${document.title} />
    <main>
      <${Banner} ...${summary} />
      ${monitors.length > 0 && services}
    </main>
    <footer>${monitors.length > 0 && "Each column is a day in UTC, or one result on a first day. Green is up, red is down, and grey was not watched."}</footer>`;
}

renderPage(html`<${Status} />`);
