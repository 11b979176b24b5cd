// The answers of a node on a public network with 500 members, for `states.cjs`, and the steps in its list of members.

const assert = require("node:assert/strict");
const { createHash } = require("node:crypto");

const [NOW, MINUTE, DAY] = [Date.now(), 60_000, 86_400_000];
const WORDS_FOR_FRIENDS = /friend|invit[ae]|\badmit|\bhomes\b/i;

/** @param {number} index */
function member(index) {
  const hash = createHash("sha224").update(String(index)).digest();
  const state = index % 50 === 7 ? "new" : index % 20 === 3 ? "away" : "up";
  const letters = hash.toString("base64").replace(/[^1-9a-km-zA-HJ-NP-Z]/g, "x");
  const address = `B${letters.slice(0, 33)}`;
  return {
    name: null,
    address,
    shown_as: address.slice(0, 8),
    state,
    votes: state !== "new",
    since: state === "away" ? NOW / 1000 - 600 * index : null,
    weight: 1 + (index % 3),
    followed: false,
    owner: hash.toString("hex"),
    reward: hash.toString("hex"),
    registered_ip: `${index < 250 ? "203.0.113" : "198.51.100"}.${1 + (index % 250)}`,
    present: state === "new" ? null : 1 - (index % 9) / 200,
    blocks: state === "new" ? 0 : index === 321 ? 99 : 12 + (index % 30),
  };
}

const { address, owner } = member(0);
const DATA = `203.0.113.1:6969:${address}`;

/** The list after so many weekly payouts. @param {number} weeks */
function payoutsOf(weeks) {
  const payouts = Array.from({ length: weeks }, (_, index) => {
    const reported_at = NOW - (4 + 7 * index) * DAY;
    const from = 168 * (weeks - index);
    // The network grows, and the board was off for some days of one week.
    const amount = (0.74 + index / 300 + Math.sin(index * 2.4) / 50) * (index === 19 ? 0.45 : 1);
    return {
      reported_at,
      from,
      to: from + 167,
      begins_at: reported_at - 7 * DAY,
      ends_at: reported_at - 60 * MINUTE,
      amount: amount.toFixed(8),
      address: owner,
      transactions: [createHash("sha256").update(String(index)).digest("hex")],
      data: null,
    };
  });
  const income = {
    unit: "coins",
    total: payouts.reduce((sum, it) => sum + Number(it.amount), 0).toFixed(8),
    is_complete: true,
    count: weeks,
    since: payouts.at(-1)?.reported_at ?? null,
    missing: 0,
    last: payouts[0] ?? null,
    next: { due_at: NOW + 3 * DAY, is_overdue: false, is_planned: true, amount: "700" },
    estimate: weeks > 0 ? "0.738" : "0.31",
  };
  return { income, payouts };
}

/** The public list, whose last seal is so many minutes old. @param {number} minutes */
function publicList(minutes) {
  const { income, payouts } = payoutsOf(8);
  const masternodes = Array.from({ length: 25 }, (_, it) => member(it)).map((it) => ({
    ...it,
    name: it.address.slice(0, 8),
    reward_id: it.reward,
    standing: it.state === "up" ? "active" : it.state,
    shares: it.state === "new" ? 0 : 152 * it.weight,
    paid: it.state === "new" ? null : String(0.74 * it.weight).slice(0, 8),
  }));
  return {
    network: "coin",
    unit: "coins",
    sealed_at: NOW - minutes * MINUTE,
    is_overdue: minutes > 90,
    total: 500,
    active: 465,
    matching: 500,
    locked: "9790000",
    collateral: "10000",
    weight_max: 3,
    all_shares: 143995,
    earnings: { per_weight: "2.98", period_ms: 28 * DAY },
    next_payout: income.next,
    payouts: payouts.map((it) => ({ ...it, amount: "700", transaction: it.transactions[0] })),
    payee: null,
    notices: [],
    masternodes,
  };
}

/** A member that earns. @param {any} node the answers of a node among friends */
function earning(node) {
  Object.assign(node.overview, {
    network: "coin",
    public: true,
    member_count: 500,
    round_ms: 60 * MINUTE,
    board_name: "Attic",
  });
  node.overview.members[0].name = address.slice(0, 8);
  node["v1/members"] = {
    own: address,
    members: Array.from({ length: 500 }, (_, it) => member(it)),
    leaving: [],
    reach: { unknown: [] },
    requests: [],
    decisions: [],
  };
  node["v1/payouts"] = payoutsOf(52);
  node["v1/notices"] = { notices: [], postings: [] };
  node["v1/settings"] = {
    contact: "https://ntfy.sh/x",
    system_time_zone: "UTC",
    follow: [],
    configured: [],
  };
  node["v1/invitations"] = {
    port: {
      state: "closed",
      number: 6969,
      local_ip: "192.168.1.11",
      router_ip: "192.168.1.1",
    },
  };
  node["v1/masternode"] = {
    address,
    register_with: null,
    wallet: null,
    transaction: null,
    warnings: [],
    given: { owner, reward: null, ip: null, configured: false },
    registration: {
      stage: "active",
      title: "Registered",
      message: "This node is registered with weight 1, and forges and votes.",
      next: null,
      next_at: null,
      height: 812,
      voting: true,
      entry: { owner, reward: owner, ip: "203.0.113.1", port: 6969, weight: 1 },
    },
    leave: { from: owner, operation: "hypernode:unregister", data: DATA },
    turn: {
      at: NOW + 42 * MINUTE,
      last_block_at: NOW - 310 * MINUTE,
      blocks: 12,
      message: "On average it has one every 2 days.",
    },
    shares: {
      income: payoutsOf(52).income,
      today: {
        from: 720,
        to: 730,
        shares: 11,
        all_shares: 10219,
        percent: 0.11,
        rounds: 11,
        missed_rounds: 0,
        blocks: 1,
        missed_slots: 0,
      },
      week: {
        from: 576,
        to: 730,
        shares: 152,
        all_shares: 143995,
        percent: 0.11,
        rounds: 152,
        missed_rounds: 3,
        blocks: 3,
        missed_slots: 1,
        paid_to: [owner],
      },
    },
    ledger: {
      fresh: true,
      message: "The readers' newest block is 44120, mined a minute ago.",
    },
    quorum: {
      state: "safe",
      weight: 979,
      heard_weight: 929,
      message: "Seals go on even if another 276 of the weight fails.",
    },
    registry: {
      source: "readers",
      stuck: null,
      readers_needed: 2,
      restart_keys: 3,
      readers: [1, 2, 3].map((it) => ({
        host: `reader${it}.example.org:6969`,
        state: "agrees",
      })),
    },
  };
  return node;
}

/** @param {() => any} village @returns {Record<string, [any, string, ...string[]]>} */
function publicStates(village) {
  /** Each change is merged into the parts of `/v1/masternode` that it names. @param {Record<string, any>[]} changes */
  function holder(...changes) {
    const node = earning(village());
    const answer = node["v1/masternode"];
    for (const [key, value] of changes.flatMap(Object.entries))
      answer[key] = value?.constructor === Object ? { ...answer[key], ...value } : value;
    return node;
  }
  const fields = [{ id: "data", label: "Data", text: DATA }];
  const leaving = {
    kind: "leave",
    is_begun: true,
    is_done: false,
    headline: "You are leaving",
    costs: [{ id: "fee", label: "Fee", text: "0.01047 coins in all." }],
    steps: [
      {
        id: "end",
        title: "End the registration",
        is_done: false,
        text: "Send it.",
        expected_at: null,
        fields,
        recipes: [],
      },
    ],
  };
  const outside = {
    registration: {
      stage: "not_sent",
      title: "Not registered",
      message: "The ledger has no registration of this node.",
      entry: null,
    },
    transaction: {
      operation: "hypernode:register",
      data: DATA,
      collateral: "10000",
      verdict: "ok",
      message: "It would be accepted, with weight 1.",
    },
    turn: { at: null, blocks: 0 },
    shares: { today: null, week: null, income: payoutsOf(0).income },
  };
  const refused = {
    registration: {
      stage: "refused",
      title: "Registration refused",
      message: "Its port is mistyped.",
      cause: "bad_port",
      data: "<b>no port</b>",
    },
    transaction: {
      verdict: "no_collateral",
      message: "0.011 coins are missing.",
    },
  };
  const seen = {
    registration: {
      stage: "seen",
      title: "Registration seen",
      message: "It is in block 812.",
      next_at: NOW + 50 * MINUTE,
    },
    transaction: null,
  };
  const line = { id: "command", label: "Run this where your wallet is", text: `coin-tool register ${DATA}` };
  const runStep = { text: "The coin's maintainers have named this command.", links: [], blanks: [], line };
  const byCommand = {
    register_with: "register",
    wallet: {
      coin: null,
      choices: [],
      recipes: [
        {
          wallet: "tool",
          title: "The coin's own command",
          needs_tool: true,
          network_file_name: "coin.toml",
          steps: [runStep],
        },
      ],
      leave_command: null,
      network_file: 'name = "coin"',
      release: { url: "https://example.org/hypernode/1", keys: ["RW".padEnd(56, "Q")] },
    },
    given: { owner: null },
    transaction: { command: `python3 hypernode-wallet register ${DATA}` },
  };
  const guest = holder();
  guest.overview.access = "none";

  const gaps = holder({ shares: { income: { ...payoutsOf(52).income, is_complete: false, missing: 1 } } });
  gaps["v1/payouts"].payouts[2].amount = null;
  const standstill = holder({ quorum: { state: "stalled", heard_weight: 512, message: "No round can be sealed." } });
  const needed = { ...holder(), "v1/restore": { stage: "vote_needed", answered: [address], missing: [] } };
  needed.overview.health = "degraded";
  needed.overview.reasons = [
    {
      health: "degraded",
      code: "vote_needed",
      kind: "task",
      title: "It may be needed",
      advice: null,
      link: null,
      text: "",
    },
  ];
  const visitor = (/** @type {object} */ list) => ({ ...holder(), "overview/masternodes": list });
  const oneHolder = {
    ...publicList(20),
    matching: 2,
    masternodes: publicList(20)
      .masternodes.slice(0, 2)
      .map((it) => ({ ...it, reward: owner, paid: "2.22" })),
    payee: { amounts: ["2.22", "2.25", "2.1", "2.3", "2.31", "1.5", "2.3", null], total: "14.98" },
  };
  return {
    "holder-well": [
      holder(),
      "",
      "All is well",
      "Received in all",
      "in 52 payouts",
      "in 3 days",
      "about 0.738 coins",
      "Show all",
      "0.11 %",
      "Earned nothing for 3 h",
    ],
    "holder-first-day": [
      holder({ shares: { income: payoutsOf(0).income }, turn: { blocks: 0 } }),
      "",
      "All is well",
      "none yet",
      "about 0.31 coins",
    ],
    "holder-gaps": [gaps, "", "All is well", "at least", "for 1 period", "unknown"],
    "holder-standstill": [standstill, "", "The network stands still", "if the network goes on", "Your shares stay"],
    "holder-needed": [needed, "", "lost the record of its votes", "Let it vote again"],
    "holder-network": [holder(), "#/network", "1 turn missed", "what 2 of the 3 say", "Seals need 653"],
    "holder-name": [holder(), "#/settings/name", "Name of this board"],
    "list-well": [visitor(publicList(20)), "masternodes", "465 of 500", "10,000", "about 2.98", "in 3 days"],
    "list-standstill": [visitor(publicList(300)), "masternodes", "standing still", "was active"],
    "list-holder": [visitor(oneHolder), `masternodes#/reward/${owner}`, "at least 14.98 coins in the last 8"],
    "holder-new": [
      holder(outside, { given: { owner: null } }),
      "",
      "Not registered",
      "You need 10,000 coins",
      "0 of 5 done",
    ],
    "holder-send": [holder(outside), "", "It would be accepted", "1 of 5 done"],
    "holder-no-ip": [
      holder(outside, {
        transaction: {
          data: null,
          verdict: "no_ip",
          message: "No IP address is known.",
        },
      }),
      "",
      "as your router shows it",
    ],
    "holder-command": [
      holder(outside, byCommand),
      "",
      "Run this where your wallet is",
      "Download coin.toml",
      "0 of 4 done",
    ],
    "holder-refused": [
      holder(outside, refused),
      "",
      "<b>no port</b>",
      "Send a new registration",
      "0.011 coins are missing",
    ],
    "holder-seen": [holder(outside, seen), "", "2 of 5 done", "Expected in about"],
    "holder-copied": [
      holder({
        warnings: [{ message: "Another owner has registered this node.", action: "" }],
      }),
      "",
      "Check your registration",
    ],
    "holder-unsure": [
      holder({
        quorum: { state: "unknown", message: "No voter was heard yet." },
      }),
      "",
      "No voter was heard yet",
    ],
    "holder-guest": [guest, "", "Log in to see its registration"],
    "holder-router": [holder(), "#/settings/invite", "How to open the port"],
    "holder-leave": [holder({ change: leaving }), "#/settings/leave", "End the registration", "0 of 1 done"],
    "holder-members": [holder(), "#/members", "465 of 500 up"],
  };
}

/** @param {import("./tab.cjs").Tab} tab */
async function useListOfMembers(tab) {
  await tab.press("#more");
  await tab.sees("#directory li:nth-child(75)");
  await tab.page.select("[name=order]", "Blocks");
  await tab.sees("#directory li:first-child", "99 blocks");
  await tab.page.select("[name=filter]", "Not up");
  await tab.sees("#found", "35 members");
  await tab.fill("[name=search]", ` ${member(457).owner.toUpperCase()} `);
  await tab.sees("#directory li:only-child", "never seen");
  assert.doesNotMatch((await tab.texts("#directory li"))[0], /%|block/);
  await tab.fill("[name=search]", "(.*");
  await tab.sees("#found", "No member matches");
}

/** @param {import("./tab.cjs").Tab} tab @param {string} name of the state that the tab shows */
async function checkPublicState(tab, name) {
  const [text] = await tab.texts("#page");
  assert.doesNotMatch(text, WORDS_FOR_FRIENDS, name);
  assert.equal(text.includes("is well"), ["holder-well", "holder-first-day", "holder-gaps"].includes(name), name);
  if (name === "holder-well") assert.doesNotMatch(text, /\b(round|turn|reader|record|monitor)s?\b/i);
  if (["holder-well", "holder-new", "holder-send", "holder-members"].includes(name)) await tab.checkKeyboard();
  if (name === "holder-members") await useListOfMembers(tab);
}

module.exports = { checkPublicState, earning, publicList, publicStates };
