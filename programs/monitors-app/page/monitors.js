// The views under `#/monitors`: the list, `/add`, `/file`, `/MEMBER/NAME` and `/MEMBER/NAME/change`.

import { ask } from "./api.js";
import { after, delay, duration, interval, moment, when } from "./format.js";
import { useOverview, usePolled } from "./live.js";
import { MonitorFile } from "./monitor-file.js";
import { MonitorForm } from "./monitor-form.js";
import { Incidents, MonitorList, NoMonitors, Past, countStates, inOwnWords, linkTo } from "./monitor-list.js";
import { Plot } from "./plot.js";
import { Confirm, typed, useControls } from "./tools.js";
import { Card, Copyable, caption, caution, hint, html, sentence, softText, useState } from "./ui.js";

/** @import { Monitor } from "./types.js" */

const MONITORS_SHOWN = 5;

/** More than so many get a search field. */
const FEW_MONITORS = 10;
const NO_PROBES =
  "This board makes no probes, because its alert service does not run. If this lasts, restart the board.";
const TONES = { up: "good", down: "bad", unknown: "idle", paused: "idle" };

/** @param {{route: string[]}} props */
function Monitors({ route }) {
  const { canWrite } = useOverview();
  const [member, name, action] = route;
  if (name) {
    const path = `v1/monitors/${name}?member=${member}`;
    return html`<${Details} key=${route.join()} path=${path} isChanging=${action === "change"} />`;
  }
  if (member === "file" && canWrite) return html`<${MonitorFile} />`;
  if (member === "add" && canWrite) return html`<${MonitorForm} />`;
  return html`<${MonitorCards} />`;
}

function MonitorCards() {
  const { canWrite, time, public: isPublic } = useOverview();
  const { answer, error, problem } = usePolled("v1/monitors", 5);
  /** @type {Monitor[]} */
  const all = answer?.monitors ?? [];
  const [own, others] = [all.filter((it) => it.own), all.filter((it) => !it.own)];
  const [wanted, setWanted] = useState("");
  /** @param {Monitor[]} some */
  function listed(some) {
    const found = some.filter((it) =>
      `${it.name} ${it.member} ${it.target}`.toLowerCase().includes(wanted.trim().toLowerCase()),
    );
    if (some.length > 0 && found.length === 0) return softText("None of these has that name, owner or target.");
    return html`<${MonitorList} monitors=${found} now=${time} />`;
  }
  if (!answer) return problem;
  const noContact = html`<p class="note warn">Nobody tells you when a monitor fails. <a href="#/settings/alerts">Set up alerts</a></p>`;
  const search = html`<input type="search" name="find" aria-label="Find a monitor" placeholder="Find a monitor…"
    value=${wanted} onInput=${typed(setWanted)} />`;
  return html`${problem}<div class="view ${error ? "old" : ""}">
    <${Card} id="monitors" title="Your monitors" aside=${countStates(own)}>
      ${own.length === 0 && html`<${NoMonitors} />`}
      <p class="spread">
        ${canWrite && !isPublic && html`<a class="button primary" href="#/monitors/add">Add a monitor</a>`}
        ${canWrite && (!isPublic || own.length > 0) && html`<a href="#/monitors/file">Export or import</a>`}
        ${all.some((it) => it.definition.public) && html`<a href="status">Status page</a>`}
      </p>
      ${own.length > 0 && [!answer.is_probing && caution(NO_PROBES), !answer.has_contact && noContact]}
      ${(all.length > FEW_MONITORS || wanted) && search}
      ${listed(own)}
    <//>
    ${others.length > 0 && html`<${Card} id="others" title="Other members' monitors" aside=${countStates(others)}>${listed(others)}<//>`}
  </div>`;
}

/** @param {{monitor: Monitor, onChange: () => void}} props */
function Buttons({ monitor, onChange }) {
  const { name, check, paused, public: isPublic } = monitor.definition;
  const { Button, problem, run } = useControls();
  /** @param {string} action */
  async function send(action, fields = {}) {
    await ask("v1/monitors", { action, name, ...fields });
    if (action === "remove") location.replace("#/monitors");
    else onChange();
  }
  const seemsAtHome = monitor.state !== "up" && monitor.homes.some((it) => it.reason?.includes("private address"));
  return html`<div class="fields">
      ${seemsAtHome && html`<${Button} class="primary" action=${() => send("change", { home: true })}>It is in my home<//>`}
      <a class="button" href="${linkTo(monitor)}/change">Change</a>
      <${Button} name="pause" action=${() => send(paused ? "resume" : "pause")}>${paused ? "Resume" : "Pause"}<//>
      <${Button} name="public" action=${() => send("change", { public: !isPublic })}>
        ${isPublic ? "Take off the status page" : "Make public"}
      <//>
      <${Confirm} name="remove" look="over" text="Remove" yes="Yes, remove it" onYes=${() => run(() => send("remove"))}>
        <p>
          Remove this monitor for good? ${check.kind === "job" && "Its secret URL stops working, and a new monitor gets another one. "}
          To stop it only for a while, pause it.
        </p>
      <//>
    </div>
    ${problem}`;
}

/** @param {{monitor: Monitor}} props */
function Facts({ monitor }) {
  const { definition, state, down_since, reason, certificate_ends, last_report, deadline, ping_path } = monitor;
  const { check, timing } = definition;
  const inZone = (/** @type {string | null | undefined} */ times) =>
    times && `${times} (${timing?.time_zone ?? "UTC"})`;
  const isJob = check.kind === "job";
  const facts = {
    Target: monitor.target,
    Owner: !monitor.own && monitor.member,
    Expects: check.kind === "http" ? check.keyword : check.kind === "dns" && check.expect,
    "Must lack": check.kind === "http" && check.absent,
    JSON: monitor.json_value,
    [isJob ? "Reports" : "Probed"]:
      inZone(timing?.cron) ?? `every ${interval(definition.every_seconds).replace(/^1 /, "")}`,
    Alarm: after(timing?.down_after_seconds),
    "All-clear": after(timing?.up_after_seconds),
    Maintenance: inZone(monitor.maintenance),
    Certificate: certificate_ends && `valid until ${moment(certificate_ends)}`,
    "Last report": last_report && when(last_report),
    "Late after": deadline && when(deadline),
    Public: definition.public && html`on the <a href="status">status page</a>`,
  };
  const verdict =
    monitor.is_checking && state === "unknown"
      ? html`<b>Checking…</b>`
      : html`<b>${state[0].toUpperCase()}${state.slice(1)}${down_since && ` since ${when(down_since)}`}</b>${reason && `: ${inOwnWords(reason)}.`}`;
  return html`<p class="verdict content note ${TONES[state]}" role="status">${verdict}</p>
    <dl class="facts">${Object.entries(facts).map(([term, fact]) => fact && html`<dt>${term}</dt><dd class="content">${fact}</dd>`)}</dl>
    ${
      ping_path &&
      html`<p class="soft small">
          Let the job call this secret URL when it ends, for example with <code>curl -fsS</code>. Append <code>/fail</code> to report a failure.
        </p>
        <${Copyable} label="The ping URL" rows=${2} text=${new URL(`.${ping_path}`, location.href).href} />`
    }`;
}

/** @param {{homes: Monitor["homes"]}} props */
function Homes({ homes }) {
  const { time: now, public: isPublic } = useOverview();
  const rows = homes.map(
    ({ member, state, at, time_ms, reason }) => html`<li>
      <p class="spread">
        <span><b>${member}</b> ${at && caption(`${duration(now - at)} ago`)}</span>
        <span class="state ${state}">${state}${state === "up" && time_ms !== null && ` · ${delay(time_ms)}`}</span>
      </p>
      ${reason && html`<p class="content soft small">${sentence(reason)}</p>`}
    </li>`,
  );
  return html`<${Card} id="homes" title="What each ${isPublic ? "member" : "home"} sees"><ul class="rows">${rows}</ul><//>`;
}

/** @param {{path: string, isChanging: boolean}} props */
function Details({ path, isChanging }) {
  const { time: now, canWrite } = useOverview();
  const { answer, error, problem, refresh } = usePolled(path, 2);
  const head = html`<a class="back" href="#/monitors">← All monitors</a>${problem}`;
  if (!answer || error?.status === 404) return head;
  /** @type {Monitor} */
  const monitor = answer;
  const canChange = monitor.own && canWrite;
  if (isChanging && canChange) return html`<${MonitorForm} monitor=${monitor} />`;
  const { homes, incidents } = monitor;
  const samples = monitor.times.map(([at, ms]) => ({ at, values: [ms] }));
  const plot = html`<${Plot} id="times" title="Time of successful probes" lines=${[""]} samples=${samples}
    step=${monitor.definition.every_seconds * 1000} base=${1000} format=${delay} />`;
  return html`${head}<div class="view columns ${error ? "old" : ""}">
    <div>
      <${Card} id="monitor" title=${monitor.name}>
        <${Facts} monitor=${monitor} />
        ${canChange && !monitor.target && !monitor.ping_path && hint("The job's URL still works, but this board has no copy of it. Under Change you can replace it.")}
        <${Past} ...${{ monitor, now }} hasHours />
        ${canChange && html`<${Buttons} monitor=${monitor} onChange=${refresh} />`}
      <//>
      ${samples.length > 1 && plot}
    </div>
    <div>
      ${homes.length > 0 && html`<${Homes} homes=${homes} />`}
      <${Card} id="incidents" title="Incidents">
        ${incidents.length > 0 ? html`<${Incidents} ...${{ incidents, now }} />` : softText("None so far.")}
      <//>
    </div>
  </div>`;
}

/** @param {{facts: {monitors?: Monitor[]}}} props */
function OwnMonitors({ facts: { monitors } }) {
  const { canWrite, time } = useOverview();
  if (!monitors) return null;
  const own = monitors.filter((it) => it.own);
  const others = monitors.filter((it) => !it.own);
  const add = canWrite && html`<a href="#/monitors/add">Add a monitor</a>`;
  return html`<${Card} id="monitors" title="Your monitors" aside=${countStates(own)}>
    ${own.length === 0 && html`<${NoMonitors} />`}
    <${MonitorList} monitors=${own} now=${time} limit=${MONITORS_SHOWN} />
    <p class="spread">
      ${own.length > MONITORS_SHOWN ? html`<a href="#/monitors">All ${own.length} monitors</a>` : add}
      ${others.length > 0 && html`<a class="small" href="#/monitors">Others: ${countStates(others)}</a>`}
    </p>
  <//>`;
}

/** @type {import("./screens.js").Screen} */
export default {
  id: "monitors",
  title: "Monitors",
  icon: "M2 12h4l3-8 6 16 3-8h4",
  View: Monitors,
  HomeCard: OwnMonitors,
  GuestNote: () => html`<p class="soft centred">The <a href="status">status page</a> shows the public monitors.</p>`,
};
