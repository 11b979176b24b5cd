// Where the owner is told about trouble: setting the contact, testing it, and muting it.

import { ask } from "./api.js";
import { BROWSER_ZONE, interval, list, moment, shortName } from "./format.js";
import { useOverview, usePolled } from "./live.js";
import { withMonitors } from "./monitor-words.js";
import { QrCode } from "./qr.js";
import { CONFIGURED, Confirm, Field, IfWriting, Outcome, useControls } from "./tools.js";
import { Card, Copyable, Fold, caution, hint, html, sentence, useEffect, useRef, useState } from "./ui.js";

/** @import { Status } from "./types.js" */
/** @typedef {{settings: any, change: (settings: object) => Promise<void>}} Props */

const NTFY = /^https:\/\/(ntfy\.[^/]+)\/([\w-]+)$/;
/** If one board cannot send a test, the next of three tries a minute later. */
const TEST_WAIT_MS = 200_000;
const FORGETS = "The board forgets the present address.";

/** Gives the board this browser's time zone, unless it has one. A journey must not change it. */
export async function adoptTimeZone() {
  // Browsers that hide their place say UTC, or Reykjavik, which has the same time.
  if (BROWSER_ZONE === "UTC") return;
  try {
    if ((await ask("v1/settings")).time_zone === null) await ask("v1/settings", { time_zone: BROWSER_ZONE });
  } catch {
    // The card of the alerts shows which zone counts, and lets the owner choose.
  }
}

/** Only the server of a web address is shown, since its path is a secret. */
const shownPart = (/** @type {string} */ contact) => contact.replace(/^mailto:|^https?:\/\/([^/]+).*/, "$1");

/** The board would refuse a phone number in words about URLs. @param {string} contact */
function refusePhoneNumber(contact) {
  if (/^[\s+(]*\d[\d\s()/-]+$/.test(contact))
    throw new Error("A board cannot call or text a phone number. The button above sets up the free app ntfy instead.");
  return contact;
}

/** The name is the topic's only secret, so it has 100 random bits. */
function newTopic() {
  const letters = Array.from(
    crypto.getRandomValues(new Uint8Array(20)),
    (byte) => "abcdefghijkmnpqrstuvwxyz23456789"[byte % 32],
  );
  return `https://ntfy.sh/hypernode-${letters.join("")}`;
}

/** @param {{contact: string, isNew: boolean, id?: string}} props */
function Subscribe({ contact, isNew, id = "subscribe" }) {
  const [, server, topic] = contact.match(NTFY) ?? [];
  return (
    topic &&
    html`<${Fold} id=${id} open=${isNew} title="Set up a phone">
      <ol class="todo">
        <li>Install the free app <b>ntfy</b> from your phone's app store.</li>
        <li>
          Copy this topic. Keep it secret: whoever knows it can read your alerts.
          <${Copyable} label="Your topic" rows=${1} text=${topic} />
        </li>
        <li>
          In the app, press <b>+</b>, paste it${server !== "ntfy.sh" && `, choose the server ${server}`} and subscribe.
          On Android, <a href="ntfy://${server}/${topic}">this link</a> does that.
        </li>
      </ol>
      ${hint("For another phone, scan this:")}
      <${QrCode} text=${contact} label="QR code of your topic" />
    <//>`
  );
}

/** @param {NonNullable<Status["alerts"]>} props */
function WhoTells({ watchers, cannot_send, is_sending, reaches_contact, delegates, error }) {
  const { public: isPublic, member_count } = useOverview();
  function describeWatchers() {
    if (watchers.length > 0) return `You hear from ${list(watchers.map(shortName))}.`;
    if (member_count < 2 && !isPublic) return "Nobody, until a friend has joined.";
    if (cannot_send.length > 0) return `Nobody: ${list(cannot_send.map(shortName))} cannot send there.`;
    return `Nobody yet: no ${isPublic ? "reader" : "other board"} has taken that on.`;
  }
  const ownWay = error ? "This board tries to tell you, but has a problem." : "This board tells you.";
  const otherWay =
    delegates.length > 0
      ? `This board cannot send there, so you hear from ${list(delegates.map(shortName))}.`
      : "Nobody yet: this board cannot send there. If that lasts, choose another way, such as ntfy.";
  const sending = reaches_contact ? ownWay : otherWay;
  const trouble = isPublic
    ? "If there is a notice, your registration ends, or this board needs you"
    : `If ${withMonitors("a monitor or ")}a friend is down`;
  return html`
    <dt>${trouble}</dt><dd>${is_sending ? sending : "Nobody tells you: this board's sender is not running."}</dd>
    <dt>If this board vanishes</dt><dd>${describeWatchers()}</dd>
    ${error && html`<dt>The problem with sending</dt><dd class="over">${sentence(error)}</dd>`}
  `;
}

/** @param {{last_test: {by: string}, watchers: string[]}} watch */
function describeTest({ last_test: { by }, watchers }) {
  const sent = `The test was sent by ${shortName(by)}.`;
  if (!watchers.includes(by)) return `${sent} Look whether it has arrived.`;
  return `${sent} A second one tests this board's own alerts. Look whether both arrive.`;
}

function TestAndMute() {
  const { time } = useOverview();
  const { Form, Button, problem, isBusy } = useControls();
  const [test, setTest] = useState(/** @type {{before: number, at: number} | null} */ (null));
  const { answer } = usePolled("v1/watch", 2, isBusy);
  function progress() {
    if (!test) return [];
    if (answer?.last_test?.at > test.before) return ["good", describeTest(answer)];
    if (time < test.at + TEST_WAIT_MS)
      return ["idle", "Sending a test. If a board cannot, the next one tries a minute later."];
    return ["bad", "No board could send the test. Check the address, and try again."];
  }
  const [tone, text] = progress();
  const send = async () => setTest({ before: (await ask("v1/watch", { test: true })).last_test?.at ?? 0, at: time });
  const until = answer?.muted_until;
  /** @param {{hours: number}} values */
  const toggleMute = ({ hours }) => ask("v1/watch", { mute_until: until ? 0 : time + hours * 3600_000 });
  const lengths = html`<select name="hours" aria-label="How long to mute">
    ${[1, 4, 24, 168].map((hours) => html`<option value=${hours}>${interval(hours * 3600)}</option>`)}
  </select>`;
  return html`
    <${IfWriting}>
      <${Button} id="test" class="primary" action=${send}>Send a test<//>
      <${Outcome} ...${{ tone, text }} />
      <${Form} id="mute" class="fields" action=${toggleMute}>
        <${Button}>${until ? "Unmute" : "Mute for"}<//>${!until && lengths}
      <//>
    <//>
    <${Outcome} tone="warn" text=${until && `Muted until ${moment(until)}. What is still wrong then is sent to you.`} />
    ${problem}
  `;
}

/** @param {{contact: string | null, save: (contact: string) => Promise<void>}} props */
function Choose({ contact, save }) {
  const { Form, Button, problem, run } = useControls();
  const who = useOverview().public
    ? "The coin's readers learn the address, so that they can write to you. Other holders do not."
    : "Up to three members learn the address, so that their boards can write to you.";
  const newTopicButton = contact
    ? html`<${Confirm} id="new-topic" text="Make a new ntfy topic" yes="Yes, make a new one"
        onYes=${() => run(() => save(newTopic()))}>
        <p>${FORGETS} You get no alerts until your phone has subscribed to the new topic.</p>
      <//>`
    : html`<${Button} id="new-topic" class="primary" action=${() => save(newTopic())}>Get alerts on my phone<//>`;
  const switchOff = html`<${Confirm} id="no-alerts" text="Switch alerts off" yes="Yes, switch them off"
    onYes=${() => run(() => save(""))}>
    <p>${FORGETS} Nobody tells you then when something fails.</p>
  <//>`;
  return html`
    ${newTopicButton}
    <${Form} id="contact" action=${(/** @type {{contact: string}} */ it) => save(refusePhoneNumber(it.contact))}>
      <${Field} name="contact" required inputmode="url"
        label="Or paste a mail address, or an address of ntfy, Discord, Slack, Telegram or Gotify" />
      ${problem}
      <${Button}>Save<//>
    <//>
    ${hint(`${who} Mail needs a sender with a mail account.`)}
    ${contact && switchOff}
  `;
}

/** @param {Props} props */
function SecondContact({ settings: { second_contact: contact, second_contact_note: note, configured }, change }) {
  const { Form, Button, problem, run } = useControls();
  const save = (/** @type {string} */ second_contact) => change({ second_contact });
  const add = (/** @type {{second: string}} */ { second }) => save(refusePhoneNumber(second));
  const form = html`<${Button} id="second-topic" action=${() => save(newTopic())}>Make an ntfy topic for it<//>
    <${Form} id="second-contact" action=${add}>
      <${Field} name="second" required inputmode="url" label="Or paste its address" />
      <${Button}>Add<//>
    <//>`;
  const remove = html`<${Confirm} id="no-second" text="Remove it" yes="Yes, remove it" onYes=${() => run(() => save(""))}>
    <p>${FORGETS}</p>
  <//>`;
  const controls = contact ? remove : form;
  return html`<${Fold} id="second" title=${contact ? `Second contact: ${shownPart(contact)}` : "Add a second contact"}>
    <div class="stack">
      ${hint("It gets all your alerts too: another person, or another way to reach you.")}
      ${caution(note)}
      ${contact && html`<${Subscribe} id="subscribe-second" contact=${contact} isNew />`}
      ${configured.includes("second_contact") ? hint(CONFIGURED) : controls}
      ${problem}
    </div>
  <//>`;
}

/** @param {Props} props */
function TimeZone({ settings: { time_zone, system_time_zone, configured }, change }) {
  const { Form, Button, problem } = useControls();
  const zone = time_zone ?? system_time_zone;
  const save = (/** @type {{zone: string}} */ values) => change({ time_zone: values.zone });
  const names = new Set([zone, BROWSER_ZONE, ...(Intl.supportedValuesOf?.("timeZone") ?? [])]);
  const options = [...names].map((name) => html`<option value=${name}>${name}</option>`);
  const form = html`<${Form} key=${zone} action=${save}>
    <select name="zone" aria-label="Time zone">${options}</select>
    ${problem}
    <${Button}>Use this zone<//>
  <//>`;
  return html`<${Fold} id="zone" title="Times in alerts: ${zone}">
    ${configured.includes("time_zone") ? hint(CONFIGURED) : form}
  <//>`;
}

/** @param {{contact: string | null}} props */
function Destination({ contact }) {
  const { canWrite, public: isPublic } = useOverview();
  if (contact && !canWrite) return "Alerts are set up. This login may not see where they go.";
  if (contact) return html`Alerts go to <b>${shownPart(contact)}</b>.`;
  return isPublic
    ? "Nobody tells you yet when this board is down, or its registration ends."
    : `Nobody tells you yet when ${withMonitors("a monitor, ")}a friend's board or this one is down.`;
}

export function Alerts() {
  const { canWrite } = useOverview();
  const status = useRef();
  const { answer: settings, problem, refresh, refreshes: saves } = usePolled("v1/settings", 3);
  const senders = usePolled("v1/status", 3, saves).answer?.alerts;
  const change = (/** @type {object} */ values) => ask("v1/settings", values).then(refresh);
  // Switching alerts off ends those to the second contact too.
  const hasSecond = settings?.second_contact && !settings.configured.includes("second_contact");
  const save = (/** @type {string} */ contact) =>
    change(!contact && hasSecond ? { contact, second_contact: "" } : { contact });
  const contact = settings?.contact ?? settings?.second_contact;
  // The button that was pressed is gone, so the keyboard goes on from the new contact.
  useEffect(() => void (saves && status.current?.focus()), [contact]);
  function chooseContact() {
    if (settings?.configured.includes("contact")) return hint(CONFIGURED);
    const choose = html`<${IfWriting}><${Choose} ...${{ contact, save }} /><//>`;
    if (!contact) return settings && choose;
    if (!canWrite) return null;
    return html`<${Fold} id="change" key="change ${contact}" title="Change where alerts go">
      <div class="stack">${choose}</div>
    <//>`;
  }
  const details = html`<div class="stack" key=${contact}>
    ${caution(settings?.contact_note)}
    ${canWrite && html`<${Subscribe} contact=${contact} isNew=${saves > 0} />`}
    <${TestAndMute} />
    ${senders && html`<dl class="cases"><${WhoTells} ...${senders} /></dl>`}
  </div>`;
  const props = { settings, change };
  return html`<${Card} id="alerts" title="Alerts">
    ${problem}
    <div role="status" tabindex="-1" ref=${status}>${settings && html`<${Destination} contact=${contact} />`}</div>
    ${contact && details}
    ${chooseContact()}
    ${contact && canWrite && html`<${SecondContact} ...${props} /><${TimeZone} ...${props} />`}
  <//>`;
}
