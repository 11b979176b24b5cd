// The status page: the public monitors, for visitors without a login.

import { ask } from "./api.js";
import { count, when } from "./format.js";
import { Banner } from "./health.js";
import { MonitorList, countStates } from "./monitor-list.js";
import { Card, Header, caption, html, renderPage } from "./ui.js";

const POLL_MS = 10000;

/** @type {{network: string, monitors: import("./types.js").MonitorSummary[]} | null} */
let answer = null;
let [receivedAt, hasFailed] = [0, false];

/** @param {boolean} isOld @returns {import("./health.js").Summary} */
function summary(isOld) {
  const lines = answer ? [`Last updated: ${when(receivedAt)}`] : [];
  if (hasFailed)
    return {
      tone: "warn",
      title: "This page has lost its connection",
      lines: ["The present state is unknown. The page keeps trying.", ...lines],
    };
  if (!answer || isOld) return { tone: "idle", title: "Loading…", lines };
  const { monitors } = answer;
  const [down, unknown, up] = ["down", "unknown", "up"].map(
    (state) => monitors.filter((it) => it.state === state).length,
  );
  if (down) return { tone: "bad", title: `${count(down, "service")} ${down === 1 ? "is" : "are"} down`, lines };
  if (unknown) return { tone: "warn", title: `The state of ${count(unknown, "service")} is unknown`, lines };
  if (up)
    return {
      tone: "good",
      title: up === monitors.length ? "All services are up" : "All watched services are up",
      lines,
    };
  return { tone: "idle", title: monitors.length ? "All monitors are paused" : "No monitor is public", lines };
}

function draw() {
  const isOld = hasFailed || Date.now() - receivedAt > 2 * POLL_MS;
  const monitors =
    answer?.monitors.map((it) => (isOld ? { ...it, state: /** @type {const} */ ("unknown") } : it)) ?? [];
  document.title = answer ? `Status of ${answer.network}` : "Status";
  const page = html`<${Header} title=${document.title} />
    <main>
      <${Banner} ...${summary(isOld)} />
      ${
        monitors.length > 0 &&
        html`<div class="view ${isOld ? "old" : ""}">
          <${Card} id="monitors" title="Services" aside=${caption(countStates(monitors))}>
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
