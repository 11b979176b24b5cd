// Making the backup file, saying when it is out of date, and the questions of a board that comes from one.

import { ask } from "./api.js";
import { list, moment } from "./format.js";
import { useOverview, usePolled } from "./live.js";
import { withMonitors } from "./monitor-words.js";
import { Confirm, Field, IfWriting, Outcome, OwnPassword, download, useControls } from "./tools.js";
import { Card, Problem, hint, html, useState } from "./ui.js";

/** @typedef {{made_at: number | null, outdated: string[], has_separate_cold_key: boolean}} LastBackup */

/** @param {LastBackup} backup */
export function describeChanges({ outdated }) {
  const locked = outdated.includes("password") ? " Only the earlier password opens the file." : "";
  return `Since it was made, the ${list(outdated)} changed.${locked}`;
}

/** @param {LastBackup} backup */
function describe(backup) {
  if (!backup.made_at) return { tone: "idle", text: "You have no backup yet." };
  const last = `Your last backup (${moment(backup.made_at)})`;
  if (backup.outdated.length === 0) return { tone: "good", text: `${last} is up to date.` };
  return { tone: "warn", text: `${last} is out of date. ${describeChanges(backup)}` };
}

export function Backup() {
  const overview = useOverview();
  const [made, setMade] = useState(/** @type {{name: string, file: string} | null} */ (null));
  const [asksEarlier, setAsksEarlier] = useState(false);
  const { Form, Button, isBusy, error } = useControls();
  const { answer, error: unread } = usePolled("v1/backup", 2);
  const login = usePolled("login", 5).answer;
  /** @param {Record<string, string>} values */
  async function make(values) {
    const { file } = await ask("v1/backup", values).catch((failure) => {
      if (failure.code === "earlier_password") setAsksEarlier(true);
      throw failure;
    });
    const name = `${overview.name ?? "hypernode"}-${new Date().toISOString().slice(0, 10)}.hnbackup`;
    download(name, file);
    setMade({ name, file });
  }
  const form = html`<${Form} action=${make}>
    <${OwnPassword} />
    ${hint("It also locks the file. Without it, nobody can restore the backup.")}
    ${
      asksEarlier &&
      html`<${Field} type="password" name="earlier_password" label="The password of your last backup" />
        ${hint("If you have forgotten it, leave this empty. The backup then helps after a dead board, but not after a theft.")}`
    }
    <${Button} class="primary">${isBusy ? "Locking the file…" : "Download a backup"}<//>
  <//>`;
  const noPassword = html`<p>The page's password locks the file, and this board has none yet.</p>
    <div class="fields"><a class="button" href="#/settings/password">Set a password first</a></div>`;
  const saved =
    made &&
    html`<p>Check that <b>${made.name}</b> is among your downloads, and keep a copy in another place.</p>
      <button id="save-again" onClick=${() => download(made.name, made.file)}>Download it again</button>`;
  return html`<${Card} id="backup" title="Backup">
    <p>If the board dies, one small file brings back your place, your ${overview.public ? "list of payouts" : withMonitors("monitors", "settings")} and your alerts. Choose <i>Restore</i> on the new one's page.</p>
    <${Outcome} ...${answer && !isBusy && !error ? describe(answer) : {}} />
    ${answer?.has_separate_cold_key && hint("Your cold key is in a file of its own. Keep that too, in case this board is stolen.")}
    <${IfWriting}>${saved ?? (login?.has_password === false ? noPassword : form)}<//>
    <${Problem} error=${error ?? unread} />
  <//>`;
}

/** What a restored board needs of its owner before it signs. */
export function Restoring() {
  const { canWrite, reasons, public: isPublic } = useOverview();
  const isAsked = canWrite && reasons.some((it) => it.code === "restoring" || it.code === "vote_needed");
  const { answer } = usePolled(isAsked ? "v1/restore" : null, 2);
  const { Button, problem, run } = useControls();
  const { stage, answered = [], missing = [] } = answer ?? {};
  const goOn = () => ask("v1/restore", { gone: missing });
  const startOver = html`<a class="button" href="#/settings/start-over/found">Start a new network${withMonitors(" with your monitors")}</a>`;
  /** @type {Record<string, unknown>} */
  const bodies = {
    searching: html`<p>Ask the others whether their boards are on. If your router forwarded a port to the old board, check that it leads to this one.</p>
      <div class="fields"><a class="button" href="#/settings/reconnect">Connect by hand</a>${startOver}</div>`,
    seal_lost: html`<p>The backup is newer than what ${list(answered)} can show. Have every other member switch their board on. If there is no other, this network cannot go on.</p>
      <div class="fields">${startOver}</div>`,
    members_missing: html`<p>Waiting for <b>${list(missing)}</b>. Ask them to switch their board on.${withMonitors(" Your monitors run meanwhile.")}</p>
      <div class="fields"><${Confirm} text="They are gone for good" yes="Go on without them" onYes=${() => run(goOn)}>
        <p>Do this only if nobody but ${list(answered)} is left. A board that comes back later may know more than they do, and would then have to start over.</p>
      <//></div>`,
    unconfirmed: html`<p>This board has heard from <b>${list(answered)}</b>. Is that everybody? If a member is not named here, have them switch their board on first.</p>
      <div class="fields"><${Button} id="all-here" class="primary" action=${goOn}>Yes, that is everybody<//></div>`,
    vote_needed: html`<p>This board has lost the record of its votes, so it waits for a new seal. But the others may be unable to seal without it.</p>
      <div class="fields"><${Confirm} text="Let it vote again" yes="Yes, let it vote" onYes=${() => run(goOn)}>
        <p>Do this only if no other board has this key, and the coin's own site shows no newer seal either. Otherwise this board may vote twice, which can halt the network.</p>
      <//></div>`,
  };
  // Among strangers somebody is always missing, and a new seal ends the wait.
  if (isPublic && stage !== "unconfirmed" && stage !== "vote_needed") return null;
  return bodies[stage] && html`<${Card} id="restoring" title="Back to your network">${bodies[stage]}${problem}<//>`;
}
