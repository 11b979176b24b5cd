// The form that adds or changes a monitor. It sends only what was edited, so the node chooses the
// defaults, and keeps what the page cannot read, such as headers.

import { ask } from "./api.js";
import { BROWSER_ZONE, after, interval } from "./format.js";
import { linkTo } from "./monitor-list.js";
import { Field, Switch, useControls } from "./tools.js";
import { Card, Fold, hint, html, softText, useState } from "./ui.js";

/** @import { Monitor } from "./types.js" */
/** @typedef {Record<string, any>} Values by the keys of `POST /v1/monitors` */

/** @type {Record<string, {title: string, label: string, example: string}>} */
const KINDS = {
  http: { title: "Website", label: "Address", example: "cloud.example.org" },
  tcp: { title: "Port", label: "Host and port", example: "192.168.1.30:445" },
  ping: { title: "Ping", label: "Host", example: "192.168.1.1" },
  dns: { title: "DNS", label: "Name to look up", example: "example.org" },
  job: { title: "Job", label: "", example: "" },
};
const DAY = 86400;
const SECONDS = [30, 60, 300, 900, 3600, 6 * 3600, DAY];
const PATIENCE = ["", 0, 60, 120, 180, 300, 600, 900, 1800, 3600, 6 * 3600, DAY];
const DEFAULTS = { every_seconds: 60, timeout_seconds: 10, status: "200-299", certificate_days: 14, record: "A" };

/** @param {Monitor} monitor @returns {Values} */
function valuesOf({ target, definition, json_value, maintenance }) {
  const { check, timing } = definition;
  const statuses = check.kind === "http" ? check.statuses : undefined;
  const server = check.kind === "dns" ? check.server : undefined;
  return {
    ...definition,
    ...check,
    ...timing,
    target,
    json_value,
    maintenance,
    down_after: timing?.down_after_seconds,
    up_after: timing?.up_after_seconds,
    grace_seconds: definition.timeout_seconds,
    status: statuses?.map(([low, high]) => (low === high ? low : `${low}-${high}`)).join(),
    server: server && `${server[0].includes(":") ? `[${server[0]}]` : server[0]}:${server[1]}`,
  };
}

/** @param {Values} values @param {(key: string, value: unknown) => void} set */
function controls(values, set) {
  /** @param {string} key @param {(field: HTMLInputElement) => unknown} read */
  const on = (key, read) => (/** @type {{target: HTMLInputElement}} */ event) => set(key, read(event.target));
  return {
    /** @param {string} key @param {string} label */
    text: (key, label, attributes = {}) =>
      html`<${Field} label=${label} name=${key} value=${values[key] ?? ""} onInput=${on(key, (it) => it.value)} ...${attributes} />`,
    /** @param {string} key @param {string} label */
    flag: (key, label) => html`<label class="choice">
      <input type="checkbox" name=${key} checked=${!!values[key]} onChange=${on(key, (it) => it.checked)} />${label}</label>`,
    /** @param {string} key @param {string} label @param {any[]} options @param {(option: any) => string} format */
    choice: (key, label, options, format = interval) => html`<label>${label}
      <select name=${key} value=${values[key] ?? ""} onChange=${on(key, (it) => options.find((option) => `${option}` === it.value))}>
        ${[...new Set([...options, values[key] ?? ""])].map((it) => html`<option value=${it}>${it === "" ? "automatic" : format(it)}</option>`)}
      </select></label>`,
  };
}

/** @param {{values: Values, set: (key: string, value: unknown) => void, isNew: boolean}} props */
function Fields({ values, set, isNew }) {
  const { text, flag, choice } = controls(values, set);
  const { kind } = values;
  const name = isNew && text("name", "Name", { required: true, maxlength: 100 });
  const isPublic = flag("public", "Show it on the status page, which needs no login");
  const downAfter = choice("down_after", "Tell me that it is down", PATIENCE, after);
  const zone = text("time_zone", "Time zone", { placeholder: BROWSER_ZONE });
  const quiet = [
    choice("up_after", "Tell me that it is up again", PATIENCE, after),
    text("maintenance", "Maintenance, without alarms (optional)", { placeholder: "Sun 03:00-04:00" }),
    !!values.maintenance && !values.cron && zone,
  ];
  if (kind === "job") {
    return html`${softText("A job, such as a backup, calls a URL whenever it has run. You are told if it is late.")}
      ${name}
      ${text("cron", "Its cron line (optional)", { placeholder: "30 2 * * *" })}
      ${values.cron ? zone : choice("every_seconds", "It runs every", [...SECONDS, 7 * DAY, 31 * DAY, 366 * DAY])}
      ${choice("grace_seconds", "It may be late by", SECONDS)}
      ${isPublic}
      ${!isNew && flag("new_secret", "Replace its URL; the old one stops working")}
      <${Fold} title="More options">${downAfter}${quiet}<//>`;
  }
  return html`${name}
    ${text("target", KINDS[kind].label, { required: true, inputmode: "url", placeholder: KINDS[kind].example })}
    ${kind === "http" && text("keyword", "Text that the page must contain (optional)")}
    ${
      kind === "dns" && [
        choice("record", "Record", ["A", "AAAA", "CNAME", "MX", "NS", "TXT"], String),
        text("expect", "Expected answer (optional)"),
      ]
    }
    ${choice("every_seconds", "Probe every", SECONDS)}
    ${downAfter}
    ${isPublic}
    <${Fold} title="More options">
      ${quiet}
      ${choice("timeout_seconds", "Wait for an answer for", [2, 5, 10, 25])}
      ${kind === "dns" && text("server", "Name server (optional)")}
      ${
        kind === "http" && [
          text("absent", "Text that the page must not contain (optional)"),
          text("json_value", "Value in a JSON answer (optional)", { placeholder: "status=UP" }),
          text("status", "Accepted statuses"),
          choice("certificate_days", "Warn before the certificate ends", [0, 3, 7, 14, 30], (days) =>
            days ? interval(days * DAY) : "never",
          ),
          text("headers", "Headers, one a line. They stay on this board, so only it probes.", {
            placeholder: "Name: value",
            tag: "textarea",
          }),
          values.has_headers && flag("drops_headers", "Remove the stored headers, which are not shown here"),
          flag("insecure", "Accept any certificate"),
        ]
      }
      ${flag("home", "Probe only from this board (automatic for private addresses)")}
    <//>`;
}

/**
 * Changes `monitor`, or adds one. Then it opens the monitor's view, which shows the first result.
 * @param {{monitor?: Monitor}} props
 */
export function MonitorForm({ monitor }) {
  const [edits, setEdits] = useState(/** @type {Values} */ (monitor ? {} : { kind: "http" }));
  const { Form, Button, problem } = useControls();
  /** @type {Values} */
  const values = { ...(monitor ? valuesOf(monitor) : DEFAULTS), ...edits };
  /** @param {string} key @param {unknown} value */
  const set = (key, value) => setEdits((old) => ({ ...old, [key]: value }));
  // The options of one kind would be refused for another.
  const choose = (/** @type {string} */ kind) =>
    kind === values.kind ||
    setEdits({
      kind,
      name: edits.name,
      public: edits.public,
      ...(kind === "job" ? { every_seconds: DAY } : { target: edits.target }),
    });
  async function save() {
    const { headers = "", drops_headers, ...request } = edits;
    const lines = headers.match(/\S.*/g);
    if (lines || drops_headers) request.headers = lines ?? [];
    for (const key of ["down_after", "up_after"])
      if (typeof request[key] === "number") request[key] = `${request[key]}s`;
    if (values.cron?.trim()) delete request.every_seconds;
    // The day on which summer time ends has 25 hours.
    if (!monitor && values.kind === "job" && request.every_seconds >= DAY) request.grace_seconds ||= 7200;
    request.time_zone =
      values.cron?.trim() || values.maintenance?.trim() ? values.time_zone || BROWSER_ZONE : undefined;
    if (request.target) request.kind = values.kind;
    if (!monitor && !request.home) delete request.home;
    Object.assign(request, { action: monitor ? "change" : "add", name: values.name.trim() });
    location.replace(linkTo(await ask("v1/monitors", request)));
  }
  return html`<${Card} id="monitor-form" title=${monitor ? `Change ${monitor.name}` : "Add a monitor"}>
    ${!monitor && html`<${Switch} label="What to watch" options=${KINDS} chosen=${values.kind} onChoose=${choose} />`}
    <${Form} action=${save}>
      <${Fields} key=${values.kind} ...${{ values, set }} isNew=${!monitor} />
      ${hint("Every member can read this monitor, even after you remove it. If the network is not private, so can anybody with its network file.")}
      ${problem}
      <div class="fields">
        <${Button} class="primary">${monitor ? "Save" : "Add"}<//>
        <a class="button" href=${monitor ? linkTo(monitor) : "#/monitors"}>Cancel</a>
      </div>
    <//>
  <//>`;
}
