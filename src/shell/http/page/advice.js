// What the page says about each reason of the node's health. The node's own texts are written for a terminal.

/**
 * `kind` matters only for a reason that leaves the node healthy. A warning and a task wait for the owner, a tip is worth
 * knowing, and progress ends by itself. Without `text`, the node's own is shown, since it has the names and figures.
 * @typedef {{title: string, text?: string, link?: [string, string], kind?: "warning" | "task" | "tip" | "progress"}} Advice
 */

const CABLE = "Check its cable, and whether your internet works.";
const FRIENDS = "Ask your friends whether their pages say the same.";
const BY_ITSELF = "This ends by itself.";
/** @type {[string, string][]} */
const [ROUTER, PLOTS, KEYS] = [["Show the router's steps", "#/settings/invite"], ["See the disk", "#/node"], ["See the keys", "#/keys"]];

/** @type {Record<string, Advice>} */
const ADVICE = {
  no_peers: { title: "This board reaches no other home", text: `${CABLE} If it does, ask your friends whether their boards run.` },
  few_peers: { title: "This board reaches too few homes", text: CABLE },
  votes_missing: { title: "Too many homes are away", text: "Nothing new can be saved until more of them are back. Ask their owners to check power and internet." },
  no_blocks: { title: "The network stands still", text: FRIENDS },
  no_seal: { title: "Nothing new becomes final", text: FRIENDS },
  tips_differ: { title: "This board disagrees with the others", text: `This usually ends by itself. If it lasts, restart the board. ${FRIENDS}` },
  sync_stuck: { title: "This board is stuck catching up", text: "If this lasts, switch it off and on again." },
  syncing: { title: "This board is catching up", text: `It fetches what it has missed. ${BY_ITSELF}` },
  first_seal: { title: "The network is starting", text: "Its first round is under way." },
  first_vote: { title: "This board is getting ready", text: "It has not voted since its start. That normally takes two rounds." },
  listening: { title: "This board is getting ready", text: `It first makes sure that no other board uses its key. ${BY_ITSELF}` },
  clock: { title: "The clock of this board may be wrong", text: `It needs the internet to set its clock. ${CABLE}` },
  sign_state: { title: "This board has stopped voting", text: "Its card may be a copy, or restored from a backup. Make sure that no second board runs with the same key. The rest takes a terminal." },
  halted: { title: "This board has halted", text: "It saw the network contradict itself, and has stopped to be safe. Tell the other members, and keep its card as it is." },
  storage: { title: "The disk of this board has failed", text: "The board keeps trying. The disk may be full, loose or worn out." },
  dropped: { title: "This board is no longer a member", text: "The members have removed it, or another board has its place. You can switch it off. To come back, ask for a new invitation." },
  still_needed: { title: "This board is no longer a member", text: "The others still need its vote. Keep it running until this page says that you can switch it off." },
  update_needed: { title: "This board needs an update", text: "The members are moving to rules that this version does not know.", link: ["See updates", "#/settings/update"], kind: "warning" },
  observer: { title: "This board is not a member", text: "It only watches. The members can vote to admit it.", kind: "progress" },
  port_lost: { title: "The only open port is gone", kind: "progress" },
  port_closed: { title: "Your router lets no friend in", text: "That is fine while another home has an open port. With yours open too, the network is harder to break.", link: ROUTER, kind: "tip" },
  one_port: { title: "Too few homes have an open port", text: "The homes find each other through an open port. With two, they still do when one fails.", link: ROUTER, kind: "tip" },
  address_disputed: { title: "The homes see this board at different addresses", text: "That is normal for a minute after your address has changed.", kind: "tip" },
  wrong_name: { title: "Your public name does not lead here", text: "Check your dynamic DNS, and the spelling of the name." },
  upgrade_ready: { title: "The network can switch to newer rules", text: "With them, writes are final sooner and cards last longer. The switch is for good, and the members vote on it." },
  disk_fills: { title: "The disk is full within a month", text: "Make room, or move to a larger card or disk.", link: PLOTS },
  disk_reserve: { title: "The disk of this board is nearly full", text: "New records may be refused. Make room, or move to a larger card or disk.", link: PLOTS, kind: "warning" },
  records_refused: { title: "Some records are refused", kind: "warning" },
  space_down: { title: "A key space is down", text: "Its keys cannot be read or written here. Restart the board, or the program that runs the space.", link: KEYS, kind: "warning" },
  space_stuck: { title: "A key space is stuck", link: KEYS, kind: "warning" },
  space_differs: { title: "A key space differs from other members'", text: "Do not trust its answers until that is settled.", link: KEYS, kind: "warning" },
  space_full: { title: "A key space is full", link: KEYS, kind: "warning" },
  space_nearly_full: { title: "A key space is nearly full", link: KEYS, kind: "warning" },
  archive_failing: { title: "The backup of this board fails", kind: "warning" },
  voters_leaving: { title: "A member that leaves is still needed", kind: "tip" },
  pruning_waits: { title: "Old blocks are kept for a member", kind: "tip" },
  fetching_records: { title: "Older records are on their way", text: `Older records are still being fetched. ${BY_ITSELF}`, kind: "progress" },
  fetching_blocks: { title: "Old blocks are on their way", kind: "tip" },
};

/**
 * `detail` is the node's own text, if the page has put other words in its place.
 * @param {import("./types.js").Reason} reason @returns {Advice & {code: string, text: string, detail?: string}}
 */
export function advise({ code, health, text }) {
  // While a node starts, it is normal that it has no peers, and that its network has not begun.
  if (health === "starting" && code === "no_peers") return { code, title: "This board is starting", text: "It is looking for the other homes." };
  if (health === "starting" && code === "clock") return { code, title: "This board is starting", text: "It waits for its clock, or for the first round.", detail: text };
  const advice = ADVICE[code] ?? { title: "This board needs attention" };
  return { code, kind: "task", ...advice, text: advice.text ?? text, detail: advice.text && text };
}
