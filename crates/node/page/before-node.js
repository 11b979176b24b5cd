// What the setup page and the rescue page share. When the node answers in their place, they load its page.

import { session, takeTokenFromAddress } from "./api.js";
import { LoginCard } from "./login.js";
import { Problem, html } from "./ui.js";

/** @typedef {{login: import("./types.js").Login | null, error: import("./api.js").Failure | null}} Board */

/** How a running node refuses their routes. */
const NODE_REFUSALS = ["not_found", "no_token", "bad_token"];

/** @param {Board} board @param {() => Promise<void>} update @param {() => void} draw */
export async function follow(board, update, draw) {
  async function refresh() {
    const error = await update().catch((it) => it);
    if (NODE_REFUSALS.includes(error?.code)) return location.reload();
    board.error = error ?? null;
    draw();
  }
  takeTokenFromAddress(false);
  addEventListener("hashchange", () => takeTokenFromAddress(false));
  session.onChange = refresh;
  draw();
  for (;;) await refresh().then(() => new Promise((resolve) => setTimeout(resolve, 500)));
}

/** @param {Board & {isHandover?: boolean}} props */
export function Connection({ login, error, isHandover }) {
  const silence = html`<p class="note warn" role="status">The board does not answer. If it is starting, this page goes on by itself.</p>`;
  return html`${error?.status === 0 ? !isHandover && silence : html`<${Problem} error=${error} />`}<${LoginCard} login=${login} />`;
}
