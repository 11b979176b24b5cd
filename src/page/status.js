// The status page: the public monitors, for visitors without a login.

import { ask } from "./api.js";
import { count, isOrAre, when } from "./format.js";
import { Banner, say } from "./health.js";
import { MonitorList, countStates } from "./monitor-list.js";
import { Card, Header, html, renderPage } from "./ui.js";

const POLL_MS = 10000;

/** @type {{network: string, monitors: import("./types.js").MonitorSummary[]} | null} */
let answer = null;
let [receivedAt, hasFailed] = [0, false];

/** @param {boolean} isOld */
function summarize(isOld) {
  if (hasFailed)
    return say("warn", "This page has lost its connection", "The present state is unknown. The page keeps trying.");
  if (!answer || isOld) return say("idle", "Loading…");
  const { monitors } = answer;
  const [down, unknown, up] = ["down", "unknown", "up"].map(
    (state) => monitors.filter((it) => it.state === state).length,
  );
  if (down) return say("bad", `${count(down, "service")} ${isOrAre(down)} down`);
  if (unknown) return say("warn", `The state of ${count(unknown, "service")} is unknown`);
  if (up) return say("good", up === monitors.length ? "All services are up" : "All watched services are up");
  return say("idle", monitors.length ? "All monitors are paused" : "No monitor is public");
}

function draw() {
  const isOld = hasFailed || Date.now() - receivedAt > 2 * POLL_MS;
  const monitors =
    answer?.monitors.map((it) => (isOld ? { ...it, state: /** @type {const} */ ("unknown") } : it)) ?? [];
  document.title = answer ? `Status of ${answer.network}` : "Status";
  const summary = summarize(isOld);
  if (answer) summary.lines.push(`Last updated: ${when(receivedAt)}`);
  const page = html`<${Header} title=${document.title} />
    <main>
      <${Banner} ...${summary} />
      ${
        monitors.length > 0 &&
        html`<div class="view ${isOld ? "old" : ""}">
          <${Card} id="monitors" title="Services" aside=${countStates(monitors)}>
            <${MonitorList} monitors=${monitors} now=${receivedAt} />
          <//>
        </div>`
      }
    </main>
    <footer>${monitors.length > 0 && "Each column is a day in UTC, or one result on a first day. Green is up, red is down, and grey was not watched."}</footer>`;
  renderPage(page);
}

async function poll() {
  draw();
  if (document.hidden) return;
  try {
    answer = await ask("overview/monitors");
    [receivedAt, hasFailed] = [Date.now(), false];
  } catch {
    hasFailed = true;
  }
  draw();
}

setInterval(poll, POLL_MS);
document.addEventListener("visibilitychange", poll);
poll();
