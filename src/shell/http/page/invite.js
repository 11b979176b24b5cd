// The button that makes an invitation.

import { ask } from "./api.js";
import { list, moment } from "./format.js";
import { useAction } from "./live.js";
import { Card, Copyable, Problem, html, useState } from "./ui.js";

/** @import { Invitation } from "./types.js" */

/** @param {{made: Invitation}} props */
function Line({ made }) {
  return html`
    <${Copyable} label="The invitation" rows=${4} text=${made.invitation} />
    <p class="soft small">
      Send it to your friend, who runs <code>hypernode join</code> with it. It works once, until ${moment(made.until * 1000)}.
    </p>
    ${made.is_private &&
    html`<p class="note warn">
      It leads to ${list(made.endpoints)}, so it works only in your own network. For a friend elsewhere, enter your public
      address above and invite again.
    </p>`}
  `;
}

export function Invite() {
  const [made, setMade] = useState(/** @type {Invitation | null} */ (null));
  const { isBusy, error, run } = useAction();
  /** @param {Event & {target: HTMLFormElement}} event */
  function submit(event) {
    event.preventDefault();
    const address = String(new FormData(event.target).get("address")).trim();
    run(async () => setMade(await ask("v1/invitations", { action: "line", ...(address && { address }) })));
  }
  return html`<${Card} id="invite" title="Invite a friend">
    <form class="fields" onSubmit=${submit}>
      <input name="address" aria-label="Public address of this node as HOST:PORT, optional" placeholder="Your HOST:PORT (optional)"
        autocapitalize="none" spellcheck=${false} />
      <button aria-disabled=${isBusy}>Invite</button>
    </form>
    <${Problem} error=${error} />
    ${made && html`<${Line} key=${made.invitation} made=${made} />`}
  <//>`;
}
