// Inviting a friend: the line to share, the steps for the router, and the open invitations.

import { ask } from "./api.js";
import { list, moment } from "./format.js";
import { useOverview, usePolled } from "./live.js";
import { QrCode } from "./qr.js";
import { Confirm, Field, IfWriting, Outcome, useControls } from "./tools.js";
import { Card, Copyable, Fold, Problem, caption, html, useState } from "./ui.js";

/** @import { Invitation } from "./types.js" */
/** @typedef {{state: string | null, number: number, local_ip: string | null, router_ip: string | null, is_mapped: boolean}} Port */
/** @typedef {{key: string, until: number, until_hour: number, used_by: string | null}} Open */

/** @param {{made: Invitation & {key: string}, network: string}} props */
function Line({ made: { invitation, key, until, is_private, endpoints }, network }) {
  const end = moment(until * 1000);
  const text =
    `Join my hypernode network "${network}", so that our boards watch over each other. Open your board's page, and paste this whole message there. ` +
    `If the board is set up already, look under Settings, Start over. It works once, until ${end}.\n\n${invitation}`;
  const body = encodeURIComponent(text);
  // Browsers offer `share` only with TLS. It fails when the user cancels.
  const share =
    "share" in navigator
      ? html`<button onClick=${() => navigator.share({ text }).catch(() => {})}>Share</button>`
      : html`<a class="button" href="mailto:?subject=Invitation&body=${body}">Mail</a>
        <a class="button" href="sms:?&body=${body}">Text message</a>`;
  const warning = html`<p class="note warn">
    It leads to ${list(endpoints)}, so it works only in your home. For a friend elsewhere, open the port, enter your public address below, and invite again.
  </p>`;
  return html`
    <p>Send this to one friend, who pastes it into their board's page. It is no. ${key.slice(0, 4)}, and works once, until ${end}.</p>
    ${is_private && warning}
    <${Copyable} label="The invitation" rows=${4} text=${text} />
    <div class="fields">${share}</div>
    <${Fold} id="line-code" title="Show it as a QR code">
      <${QrCode} text=${invitation} label="QR code of the invitation" />
    <//>
  `;
}

/** @param {{port: Port, isPublic?: boolean}} props */
function Router({ port: { state, number, local_ip, router_ip, is_mapped }, isPublic }) {
  const others = isPublic ? "other nodes" : "friends";
  if (state === "open")
    return html`<p>${isPublic ? "Other nodes" : "Friends"} can reach this board: its port is open.</p>`;
  function explain() {
    if (state === "other_node") return `Your router leads port ${number} to another board.`;
    if (state) return "Your router lets nobody through to this board.";
    if (is_mapped) return `Your router has agreed to let ${others} in, but nobody has tried it yet.`;
    return `Your router may keep ${others} from reaching this board.`;
  }
  const address =
    router_ip && html` at <a href="http://${router_ip}" target="_blank" rel="noreferrer">${router_ip}</a>`;
  const need = isPublic
    ? "It earns its share with a closed port too, but each open one makes the network harder to break."
    : "One member with an open port is enough.";
  return html`<p class=${state ? "note warn" : ""}>${explain()} ${need}</p>
    <${Fold} id="router" open=${!!state} title="How to open the port">
      <ol class="todo">
        <li>Log in to your router${address}. Its password is often on its label.</li>
        <li>Find <i>port forwarding</i>, also called <i>port sharing</i> or <i>virtual server</i>.</li>
        <li>Forward <b>TCP</b> port <b>${number}</b> to the same port of ${local_ip ? html`<b>${local_ip}</b>, which is ` : ""}this board.</li>
        <li>Let the router always give this board the same address.</li>
      </ol>
      <p class="soft small">Or switch on UPnP there, and the board opens the port itself. A FRITZ!Box needs that for each device: under <i>Internet, Permit Access</i>, choose this board and tick <i>Permit independent port sharing</i>.</p>
    <//>`;
}

/** The router's steps alone, for a public network. */
export function RouterCard() {
  const { canWrite } = useOverview();
  const { answer, problem } = usePolled(canWrite ? "v1/invitations" : null, 3);
  return html`<${Card} id="port" title="Your router">
    <${IfWriting}>${answer?.port && html`<${Router} port=${answer.port} isPublic />`}<//>
    ${problem}
  <//>`;
}

/** @param {{invitations: Open[], isRevoked: boolean, revoke: (open: Open) => void}} props */
function OpenInvitations({ invitations, isRevoked, revoke }) {
  if (invitations.length === 0 && !isRevoked) return null;
  const rows = invitations.map((open) => {
    const { key, used_by, until } = open;
    const use = used_by ? html`Used by <b>${used_by}</b>` : "Not used yet";
    return html`<li class="item" key=${key}>
      <p>${use}<br />${caption(`No. ${key.slice(0, 4)}, until ${moment(until * 1000)}`)}</p>
      <${Confirm} text="Revoke" label="Revoke no. ${key.slice(0, 4)}" yes="Revoke it" onYes=${() => revoke(open)}>
        <p>${used_by ? `This ends the request of ${used_by}.` : "Nobody can join with it then."}</p>
      <//>
    </li>`;
  });
  return html`<${Card} id="invitations" title="Open invitations">
    <ul class="rows">${rows}</ul>
    <${Outcome} tone="good" text=${isRevoked && "The invitation is revoked."} />
  <//>`;
}

export function Invite() {
  const { canWrite, network } = useOverview();
  const [made, setMade] = useState(/** @type {Invitation & {key: string} | null} */ (null));
  const [isRevoked, setRevoked] = useState(false);
  const { Form, Button, problem, isBusy, error } = useControls();
  const revoking = useControls();
  const listed = usePolled(canWrite ? "v1/invitations" : null, 3, isBusy, revoking.isBusy);
  /** @type {{invitations: Open[], port?: Port}} */
  const { invitations, port } = listed.answer ?? { invitations: [] };
  /** @param {Record<string, string>} values */
  async function invite(values) {
    // People paste their address as the browser shows it.
    const address = values.address.trim().replace(/^\w+:\/\/|\/.*/g, "");
    // A name also helps the members after a new address. The node refuses to keep a bare address.
    if (/^[^:]*\.[a-z]/i.test(address)) {
      await ask("v1/reconnect", { name: address }).catch((failure) => {
        if (failure.isUnanswered) throw failure;
      });
    }
    setRevoked(false);
    setMade(await ask("v1/invitations", { action: "line", ...(address && { address }) }));
  }
  const revoke = (/** @type {Open} */ { key, until_hour }) =>
    revoking.run(async () => {
      setRevoked(false);
      await ask("v1/invitations", { action: "revoke", key, until_hour });
      setRevoked(true);
      if (made?.key === key) setMade(null);
    });
  const intro = html`<p>With an invitation, a friend's board can ask to join. The members then decide.</p>`;
  return html`<${Card} id="invite" title="Invite a friend">
      <div class="stack" aria-live="polite">
        ${made ? html`<${Line} key=${made.invitation} ...${{ made, network }} />` : intro}
      </div>
      <${IfWriting}>
        <${Form} action=${invite}>
          <${Button} class=${made ? "" : "primary"}>${made ? "Make another invitation" : "Make an invitation"}<//>
          ${problem}
          <${Fold} open=${made?.is_private || !!error} title="Name your public address">
            <${Field} name="address" inputmode="url" placeholder="anna.example.org"
              label="Your home's name or IP address on the internet, as your router shows it" />
          <//>
        <//>
      <//>
    <//>
    ${port && html`<${Card} id="port" title="Your router"><${Router} port=${port} /><//>`}
    <${OpenInvitations} ...${{ invitations, isRevoked, revoke }} />
    <${Problem} error=${revoking.error ?? listed.error} />`;
}
