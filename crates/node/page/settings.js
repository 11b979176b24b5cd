// The views under `#/settings`: a list, and one card for each of its entries. A phone shows either the list or a card.

import { Alerts } from "./alerts.js";
import { logOut } from "./api.js";
import { Backup } from "./backup.js";
import { BoardName } from "./board-name.js";
import { NewLine, Restart, StartOver } from "./change.js";
import { Unregister } from "./guide.js";
import { Invite, RouterCard } from "./invite.js";
import { useOverview } from "./live.js";
import { Password } from "./login.js";
import { Leave, ManageMembers } from "./membership.js";
import { Reconnect } from "./reconnect.js";
import { useControls } from "./tools.js";
import { caption, html } from "./ui.js";
import { Update } from "./update.js";

const BACKUP = { id: "backup", title: "Backup", about: "One file for the day the board dies", card: Backup };
const LAST_RESORTS = [
  { id: "restart", title: "Restart", about: "If something is stuck", card: Restart },
  { id: "start-over", title: "Start over", about: "Join another network, or start a new one", card: StartOver },
];
const SECTIONS = [
  { id: "alerts", title: "Alerts", about: "Where you are told when something fails", card: Alerts },
  { id: "invite", title: "Invite a friend", about: "Bring another home into the network", card: Invite },
  BACKUP,
  { id: "update", title: "Updates", about: "The version that runs, and newer ones", card: Update },
  { id: "password", title: "Password", about: "For logging in to this page", card: Password },
  { id: "reconnect", title: "New addresses", about: "How the homes find each other again", card: Reconnect },
  { id: "members", title: "Members", about: "Remove one, or go on without one", card: ManageMembers },
  { id: "leave", title: "Leave", about: "End your membership", card: Leave },
  ...LAST_RESORTS,
];
const [ALERTS, , , UPDATE, PASSWORD] = SECTIONS;
/** Advice about the port links to `invite` on every network, so the router's steps have that address here too. */
const PUBLIC_SECTIONS = [
  ALERTS,
  { id: "name", title: "Name", about: "What this page and your alerts call this board", card: BoardName },
  { id: "invite", title: "Your router", about: "Let other nodes reach this board", card: RouterCard },
  BACKUP,
  UPDATE,
  PASSWORD,
  { id: "line", title: "New join line", about: "If your coin asks you to take one", card: NewLine },
  { id: "leave", title: "Leave", about: "End your registration", card: Unregister },
  ...LAST_RESORTS,
];

/** @param {{route: string[]}} props */
export function Settings({ route: [id, tab] }) {
  const overview = useOverview();
  const sections = overview.public ? PUBLIC_SECTIONS : SECTIONS;
  const chosen = sections.find((it) => it.id === id);
  const shown = chosen ?? ALERTS;
  const { Button, problem } = useControls();
  return html`<div class="settings ${chosen ? "chosen" : ""}">
    <nav class="card menu" aria-label="Settings">
      ${sections.map(
        (it) => html`<a href="#/settings/${it.id}" aria-current=${it === shown ? "page" : null}>
          <b>${it.title}</b>${caption(it.about)}
        </a>`,
      )}
      ${overview.public && html`<a href="#/records"><b>More tools</b>${caption("What a board can do besides earning")}</a>`}
      <${Button} id="logout" action=${logOut}>Log out<//>
      ${problem}
    </nav>
    <div class="view">
      <a class="back" href="#/settings">← Settings</a>
      <${shown.card} tab=${tab} />
    </div>
  </div>`;
}
