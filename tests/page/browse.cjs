// What a member does with the web page, step by step. `tests/system/test_page.py` runs this in namespaces of its own.

const assert = require("node:assert/strict");
const fs = require("node:fs");
const http = require("node:http");
const { Devnet, until } = require("./devnet.cjs");
const { inBrowser } = require("./tab.cjs");

const HOSTILE = `<img src=x onerror="alert(1)"><script>alert(2)</script><b id="injected">&amp;</b>${"w".repeat(80)}`;

/** @import { Tab } from "./tab.cjs" */
/** @typedef {(tab: Tab, net: Devnet) => Promise<void>} Step */

/** @param {Tab} tab @param {Devnet} net @param {string[]} options of `hypernode page` */
async function logIn(tab, net, ...options) {
  const { link } = await until("a link", () => net.ask(1, "page", ...options));
  await tab.page.goto(link);
  await tab.sees("#now a");
  assert.doesNotMatch(tab.page.url(), /token/);
}

/**
 * Makes an invitation by the button, and starts a node that asks to join with it.
 * @param {Tab} tab @param {Devnet} net @param {string} name @param {number} port
 */
async function invite(tab, net, name, port) {
  await tab.press("a[href='#/settings/invite']");
  await tab.press("#invite form button");
  await tab.sees("textarea.line");
  const line = await tab.page.$eval("textarea.line", (field) => field.value);
  await open(tab, "home");
  net.start(name, "join", line, "--name", name, "--dir", `${net.directory}/${name}`, "--listen", `127.0.0.1:${port}`);
}

/** Follows a link of a tab bar for each of these views. @param {Tab} tab @param {string[]} views */
async function open(tab, ...views) {
  for (const view of views) {
    await tab.press(`nav a[href='#/${view}']`);
    await tab.sees(`nav [aria-current][href='#/${view}']`);
  }
}

/** @param {Tab} tab @param {string} form @param {string} password */
async function sendPassword(tab, form, password) {
  await tab.sees(`${form} [name=password]`);
  await tab.fill(`${form} [name=password]`, password);
  await tab.page.keyboard.press("Enter");
}

/** @param {Tab} tab @param {"link" | "password"} way in which it has logged in */
async function logOut(tab, way) {
  const token = await tab.page.evaluate(() => localStorage.getItem("hypernode.token"));
  await open(tab, "settings");
  // A phone shows the list of settings only when no card is chosen.
  await tab.press("#logout");
  await tab.sees("#login");
  const answer = await fetch(new URL("v1/status", tab.page.url()), { headers: { Authorization: `Bearer ${token}` } });
  // Others may have the same link.
  assert.equal(answer.status, way === "link" ? 200 : 401);
  // The page may have asked with the token while it was revoked.
  tab.checkConsole(/status of 401/);
  assert.equal(await tab.page.evaluate(() => localStorage.length), 0);
}

/** @param {Tab} tab */
async function checkNoMarkup(tab) {
  assert.deepEqual(await tab.texts("main img, main script, #injected"), []);
}

/** @type {Record<string, Step>} */
const STEPS = {
  async "without a token the page shows health, members, the round and traffic"(tab, net) {
    const address = await until("the address of the page", () => net.log("devnet").match(/the page: (\S+)/)?.[1]);
    await until("a healthy node", () => net.ask(1, "status"));
    await tab.page.goto(address);
    await tab.sees("#health", "The network is well");
    await tab.sees(".slots .forged", "node-", "block");
    await tab.sees("#picture .traffic .block");
    await tab.sees("#picture .traffic .vote");
    await tab.look("round");
    await open(tab, "home");
    await tab.sees("#members", "5 of 5 up");
    await tab.sees("#members .days");
    await tab.sees("#login", "no password yet");
    await tab.look("public");
    assert.deepEqual(
      tab.requests.filter((url) => url.includes("/v1/") || !url.startsWith(address)),
      [],
    );
  },

  async "a link logs in, and the login survives a reload"(tab, net) {
    await logIn(tab, net);
    await tab.page.reload();
    await open(tab, "settings");
    await tab.sees("#alerts");
  },

  async "the node is claimed, and its password is changed and logs in"(tab, net) {
    await logOut(tab, "link");
    fs.writeFileSync(`${net.directory}/net/node-1/data/login.json`, JSON.stringify({ claim_ms_left: 3600_000 }));
    await tab.sees("#login", "Choose a password");
    await sendPassword(tab, "#login", "first password");
    await tab.press("a[href='#/settings/password']");
    await tab.sees("[name=old_password]");
    await tab.fill("[name=old_password]", "first password");
    await sendPassword(tab, "#password", "second password");
    await tab.sees("#password", "The password is changed");
    await tab.look("password");
    await logOut(tab, "password");
    await sendPassword(tab, "#login", "first password");
    await tab.sees("#login [role=alert]", "wrong");
    tab.checkConsole(/status of 403 .*login$/);
    await tab.look("login");
    await sendPassword(tab, "#login", "second password");
    await tab.sees("#logout");
    await tab.checkKeyboard();
    await tab.look("settings");
    await open(tab, "records");
    await tab.sees("#records form");
  },

  async "a topic full of HTML is refused in plain text"(tab) {
    await tab.fill("[name=content]", HOSTILE);
    await tab.fill("[name=topic]", '<b id="injected">x</b>');
    await tab.press("#records form .primary");
    await tab.sees("#records form [role=alert]", "topic");
    await checkNoMarkup(tab);
    tab.checkConsole(/status of 4\d\d .*v1\/records$/);
  },

  async "a record full of HTML is sealed, and stays text"(tab) {
    await tab.fill("[name=topic]", "test/html");
    await tab.press("#records form .primary");
    await tab.press("#records header button");
    await tab.sees("#records form", "Your record is sealed");
    await tab.sees("#records li:has(.final)", HOSTILE, "test/html", "node-1");
    await checkNoMarkup(tab);
    await tab.look("record");
  },

  async "links lead from the record to its message, its block and a seal"(tab) {
    await tab.page.$$eval("#records li", (all) =>
      all
        .find((it) => it.textContent?.includes("test/html"))
        ?.querySelector("a")
        ?.click(),
    );
    await tab.sees("#message", HOSTILE);
    await checkNoMarkup(tab);
    await tab.look("message");
    await tab.press("#message a");
    await tab.sees("#block tr", "record", "node-1");
    await tab.look("block");
    await open(tab, "chain");
    await tab.sees("#blocks tr:has(.final)");
    await tab.look("blocks");
    await tab.press("#blocks a[href*=seal]");
    await tab.sees("#seal tr", "node-", "in the seal");
    await tab.look("seal");
    await open(tab, "home");
  },

  async "a newcomer is invited and admitted by the buttons"(tab, net) {
    await invite(tab, net, "ben", 7000);
    await tab.press("#decisions [data-name=ben] .vote");
    await tab.sees("#decisions [data-name=ben]", "Take my vote back");
    await tab.look("request");
    // Four of five must agree, so these three do not suffice without the button.
    for (const node of [2, 3, 4])
      await until(`the vote of node ${node}`, () => net.ask(node, "members", "admit", "ben"));
    await tab.sees("#members [data-name=ben]");
  },

  async "a request for the name of a member gets a warning, and is declined"(tab, net) {
    await invite(tab, net, "node-2", 7001);
    await tab.sees("#decisions [data-name=node-2]", "would be replaced");
    const first = tab.requests.length;
    await tab.press("#decisions [data-name=node-2] .vote");
    await tab.sees("#decisions .danger", "despite the warning");
    await tab.press("#decisions [data-name=node-2] .asks");
    await tab.press("#decisions [data-name=node-2] [name=decline]");
    await tab.press("#decisions [name=decline] + .confirm .danger");
    await until("the end of the request", async () => (await tab.texts("#decisions [data-name=node-2]")).length === 0);
    assert.deepEqual(
      tab.requests.slice(first).filter((url) => url.endsWith("/votes")),
      [],
    );
  },

  async "a vote for an open decision is cast and taken back"(tab, net) {
    await until("the vote of node 2", () => net.ask(2, "members", "parameter", "dial_count=5"));
    await tab.sees("#decisions li", "Set dial_count to 5", "node-2");
    await tab.press("#decisions li:not([data-name]) .vote");
    await tab.sees("#decisions li", "dial_count", "node-1", "Take my vote back");
    await tab.press("#decisions li:not([data-name]) .vote");
    await tab.sees("#decisions li", "dial_count", "Vote for it");
  },

  async "a website is added, shows its first result, and goes down with a keyword full of HTML"(tab) {
    http
      .createServer((_, response) => response.end("Welcome"))
      .listen(7020, "127.0.0.1")
      .unref();
    await open(tab, "monitors");
    await tab.press("a[href='#/monitors/add']");
    await tab.sees("#monitor-form", "Every member can read");
    await tab.fill("[name=name]", "Büro cloud");
    await tab.fill("[name=target]", "http://");
    await tab.press("#monitor-form .primary");
    await tab.sees("#monitor-form [role=alert]");
    tab.checkConsole(/status of 400 .*v1\/monitors$/);
    await tab.checkKeyboard();
    await tab.look("monitor-form");
    await tab.fill("[name=target]", " http://127.0.0.1:7020 ");
    await tab.press("#monitor-form .primary");
    await tab.sees(".verdict", "Up");
    await tab.sees("#homes li", "node-1", "up");
    await tab.press("#monitor a[href$=change]");
    await tab.sees("#monitor-form", "Change Büro cloud");
    await tab.fill("[name=keyword]", '<b id="injected">x</b>');
    await tab.press("#monitor-form .primary");
    await tab.sees("#monitor", "Down since", '<b id="injected">');
    await tab.sees("#incidents li", "so far");
    await checkNoMarkup(tab);
    await tab.look("monitor");
    await tab.press("button[name=public]");
    await tab.sees("#monitor a[href=status]");
  },

  async "a job is unknown until it calls its URL, and is paused, resumed and removed"(tab) {
    await open(tab, "monitors");
    await tab.press("a[href='#/monitors/add']");
    await tab.press("button[value=job]");
    await tab.sees("[name=grace_seconds]");
    await tab.fill("[name=name]", "nightly");
    await tab.press("#monitor-form .primary");
    await tab.sees(".verdict", "Unknown");
    assert.deepEqual(await tab.texts(".bar .good"), []);
    await tab.press("textarea.line + div button");
    await tab.sees("#monitor", "Copied.");
    assert.ok((await fetch(await tab.page.$eval("textarea.line", (field) => field.value))).ok);
    await tab.sees(".verdict", "Up");
    await tab.look("job");
    await tab.press("button[name=pause]");
    await tab.sees(".verdict", "Paused");
    await tab.press("button[name=pause]");
    await tab.sees("button[name=pause]", "Pause");
    await tab.press("button[name=remove]");
    await tab.press("#monitor .danger");
    await tab.sees("#monitors li", "Büro cloud", "down");
    assert.deepEqual(await tab.texts("[data-name=nightly]"), []);
    // A poll can reach the node between the removal and its answer.
    tab.checkConsole(/status of 404 .*monitors\/nightly/);
    await tab.look("monitors");
    await open(tab, "home");
  },

  async "a file with a mistake is refused, and the settings of a correct one can be unset in the form"(tab) {
    const file = `[[monitor]]\nname = "<i>a/b</i> #1?"\ncron = "0 3 * * *"\nmaintenance = "Sun 3:00-3:01"\ndown_after = `;
    await open(tab, "monitors");
    await tab.sees("[data-name='Büro cloud'] .probes .bad");
    await tab.press("a[href='#/monitors/file']");
    await tab.page.waitForFunction(() => document.querySelector("textarea")?.value.includes("Büro cloud"));
    await tab.fill("[name=text]", `${file}7`);
    await tab.press("#monitor-form .primary");
    await tab.sees("#monitor-form", "ine 5", "lacks its unit");
    tab.checkConsole(/status of 400 .*monitor-file$/);
    await tab.look("monitor-file");
    await tab.fill("[name=text]", `${file}"7m"`);
    await tab.press("#monitor-form .primary");
    await tab.sees("#monitor-form", "1 added", "kept");
    // The question removes nothing: a later step needs this monitor.
    await tab.page.click("[name=remove_others]");
    await tab.press("#monitor-form .primary");
    await tab.sees("#monitor-form .confirm", "Büro cloud");
    await tab.press("a.back");
    await tab.press("[data-name^='<i>'] a");
    await tab.sees("#monitor", "<i>a/b</i> #1?", "0 3 * * *", "after 7 minutes", "Sun 03:00-03:01");
    await tab.press("#monitor a[href$=change]");
    await tab.press("#monitor-form summary");
    await tab.look("job-form");
    await tab.page.select("[name=down_after]", "");
    await tab.page.select("[name=up_after]", "120");
    await tab.fill("[name=maintenance]", " ");
    await tab.fill("[name=cron]", " ");
    await tab.press("#monitor-form .primary");
    await tab.sees("#monitor", "after 2 minutes", "every day");
    assert.doesNotMatch((await tab.texts("#monitor"))[0], /7 minutes|Maintenance/);
    await open(tab, "home");
  },

  async "a node that is stopped goes away"(tab, net) {
    net.signal(5, "SIGTERM");
    await tab.sees("#members [data-name=node-5] .state", "away");
    await tab.sees("#health", "node-5 is away");
    await tab.sees("#monitors li", "Büro cloud", "down");
    await tab.look("away");
    await open(tab, "round");
    await tab.sees("#picture .away", "node-5");
  },

  async "the plots have figures"(tab) {
    await open(tab, "round", "node");
    for (const plot of ["cpu", "memory", "delay", "traffic", "written", "database", "disk"])
      await tab.sees(`#${plot} .curve`);
    await tab.look("plots");
    await tab.press(".ranges button:last-child");
    await tab.sees(".ranges [aria-pressed=true]", "Year");
    await tab.sees("#memory .values", "MiB");
    assert.equal((await tab.texts("main"))[0].match(/Database/g)?.length, 1);
  },

  async "a key full of HTML is put and stays text, and its space is compared"(tab, net) {
    await until("the store", () => net.ask(1, "kv", "put", "first", "1"));
    await open(tab, "records", "keys");
    await tab.sees("#keys form");
    await tab.sees("#keys li", "first");
    await tab.fill("[name=key]", HOSTILE);
    await tab.fill("[name=value]", HOSTILE);
    await tab.press("#keys form button");
    await tab.sees("#keys form", "Written in revision 3");
    await tab.sees("#keys li", HOSTILE, "revision\u00a03");
    await tab.sees("#spaces li", "kv1:default runs", "the same at", "node-1, node-2");
    await checkNoMarkup(tab);
    await tab.look("keys");
    await tab.fill("[name=prefix]", "fi");
    await tab.sees("#keys header", "1 key,");
    await open(tab, "records");
  },

  async "the calls of the store are hidden among the records, until their topic is chosen"(tab) {
    await tab.sees("#hidden", "Records of programs are hidden", "kv1:default");
    assert.ok(!(await tab.texts("#records .tag")).includes("kv1:default"));
    await tab.page.$$eval("#hidden button", (all) => all.find((it) => it.textContent === "kv1:default")?.click());
    await tab.sees("#records li .tag", "kv1:default");
    await tab.look("calls");
    await tab.press("#hidden button");
    await tab.sees("#hidden", "are hidden");
  },

  async "logging out forgets the token, and a reading token gets no buttons"(tab, net) {
    await logOut(tab, "password");
    await logIn(tab, net, "--read-only");
    await logOut(tab, "link");
    await open(tab, "round");
    await logIn(tab, net, "--read-only");
    await open(tab, "home");
    await tab.sees("#decisions li", "dial_count");
    assert.deepEqual(await tab.texts("form, #decisions button"), []);
  },

  async "a revoked token is forgotten"(tab, net) {
    const { tokens } = await net.ask(1, "token", "list");
    for (const { name } of tokens) assert.ok(await net.ask(1, "token", "revoke", name));
    await tab.sees("#revoked", "log in again");
    await tab.sees("#login");
    assert.equal(await tab.page.evaluate(() => localStorage.length), 0);
    tab.checkConsole(/status of 401/);
  },

  async "the page says when its node hangs, and recovers with it"(tab, net) {
    net.signal(1, "SIGSTOP");
    await tab.sees("#health", "The board does not answer");
    await tab.look("silent");
    net.signal(1, "SIGCONT");
    await tab.sees(".view:not(.old)");
  },

  async "the status page needs no login, hides the target, and says when its node hangs"(tab, net) {
    await tab.page.goto(new URL("status", tab.page.url()).href);
    await tab.sees("[data-name='Büro cloud'] .state", "down");
    assert.doesNotMatch((await tab.texts("main"))[0], /127\.0\.0\.1|injected/);
    await tab.look("status");
    net.signal(1, "SIGSTOP");
    await tab.sees("#health", "lost its connection");
    await tab.sees("[data-name='Büro cloud'] .state", "unknown");
    net.signal(1, "SIGCONT");
    await tab.sees(".view:not(.old)");
  },

  async "an idle network for friends shows idle slots, and no missed ones"(tab, net) {
    const dir = `${net.directory}/friends`;
    const words =
      "network new --for friends --name quiet --as anna --slot 1s --slots 3 --start 1s --clock local --listen 127.0.0.1:7010";
    process.env.HYPERNODE_HTTP = "127.0.0.1:7011";
    net.start("friends", ...words.split(" "), "--dir", dir);
    delete process.env.HYPERNODE_HTTP;
    await tab.page.goto(await until("its page", () => net.log("friends").match(/the API are at (\S+)/)?.[1]));
    await tab.sees("#members", "anna");
    await open(tab, "round");
    await tab.sees("#idle", "The network is idle");
    await tab.sees(".slots .idle:not(.sealing)", "anna", "idle");
    await tab.sees(".slots .sealing", "idle");
    assert.deepEqual(await tab.texts(".slots .missed"), []);
    await tab.look("idle");
  },
};

inBrowser(async (tab, directory) => {
  const net = new Devnet(directory);
  for (const [name, step] of Object.entries(STEPS)) {
    await step(tab, net);
    tab.finishStep(name);
  }
  await net.stop();
});
