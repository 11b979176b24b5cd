// What anna, a founder, and her friend ben do on their pages. `tests/system/test_page_tools.py` runs this on their boards.

const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const { randomBytes } = require("node:crypto");
const fs = require("node:fs");
const { until } = require("./devnet.cjs");
const { inBrowser, positionals } = require("./tab.cjs");

const [owner, address, directory] = positionals;
const PASSWORD = "correct horse battery";
const LONG = `Mietvertrag_<b>Müller</b>_${"endgültig".repeat(8)}`;
const FILE = `${directory}/${LONG.replaceAll(/[<>/]/g, "")}.pdf`;
const MIB = 2 ** 20;

/** @import { Tab } from "./tab.cjs" */
/** @typedef {Record<string, (tab: Tab) => Promise<void>>} Steps */

/** @param {string[]} words */
function hypernode(...words) {
  return JSON.parse(
    execFileSync(process.env.HYPERNODE ?? "hypernode", [...words, "--json"], { encoding: "utf8", stdio: "pipe" }),
  );
}

/** @param {string} name of a board @param {string[]} words */
const on = (name, ...words) => hypernode(...words, "--config", `${directory}/${name}`);

/** @param {string} name of a file of the board */
function fileOfBoard(name) {
  const found = fs
    .readdirSync(`${directory}/${owner}`, { recursive: true, encoding: "utf8" })
    .find((it) => it.split("/").pop() === name);
  return `${directory}/${owner}/${found}`;
}

/** Asks the node as another program would. @param {string} path @param {object} [body] */
function api(path, body) {
  const words = ["-sS", "--fail-with-body", "--unix-socket", fileOfBoard("api.sock"), `http://node/${path}`];
  return JSON.parse(
    execFileSync("curl", body ? [...words, "--data-binary", "@-"] : words, {
      encoding: "utf8",
      input: JSON.stringify(body),
    }),
  );
}

/** Checks the layout, axe and the Tab key, and ends on the phone's screen again. @param {Tab} tab @param {string} name */
async function look(tab, name) {
  await tab.look(name);
  await tab.checkKeyboard();
}

/** @param {Tab} tab @param {string} view */
async function open(tab, view) {
  await tab.page.goto(`${address}#/${view}`);
}

/** @param {Tab} tab @param {string[]} words of `hypernode page` */
async function logIn(tab, ...words) {
  await tab.page.goto(`${address}${new URL(on(owner, "page", ...words).link).hash}`);
  await until("the login", () => !tab.page.url().includes("token"));
}

/** @param {Tab} tab @param {string} selector @param {string} path */
async function choose(tab, selector, path) {
  await (await tab.page.waitForSelector(`${selector}`).then((it) => it?.toElement("input")))?.uploadFile(path);
}

/** @param {Tab} tab @param {string} selector */
function valueOf(tab, selector) {
  return until(selector, () => tab.page.$$eval(selector, (all) => /** @type {HTMLInputElement} */ (all[0])?.value));
}

/** The path of a file, once the browser has saved it. @param {string} name */
function downloaded(name) {
  const path = `${directory}/downloads/${name}`;
  return until(`the download of ${name}`, () => fs.existsSync(path) && path).then(String);
}

/** What a scanner reads from the screen. @param {Tab} tab @param {string} selector */
async function scan(tab, selector) {
  await tab.page.waitForSelector(`${selector} path[d^=M]`);
  const code = await tab.page.$(selector);
  await code?.evaluate((it) => it.scrollIntoView({ block: "center" }));
  await code?.screenshot({ path: `${directory}/qr.png` });
  return execFileSync("zbarimg", ["--quiet", "--raw", "--nodbus", `${directory}/qr.png`], { encoding: "utf8" }).trim();
}

/** @param {Tab} tab @param {Record<string, string>} fields @param {string} summary */
async function search(tab, fields, summary) {
  for (const name of ["words", "prefix", "sender"]) await tab.fill(`#search [name=${name}]`, fields[name] ?? " ");
  await tab.press("#search form button");
  await tab.sees("#search", summary);
}

/** @param {object} status */
function reportAsUpdater(status) {
  const path = "/var/lib/hypernode-update/status.json";
  fs.writeFileSync(`${path}.new`, JSON.stringify({ checked_at: Date.now(), policy: "notify", ...status }));
  fs.renameSync(`${path}.new`, path);
}

/** @type {Steps} */
const ANNA = {
  async "anna claims her board, whose page is no secure context"(tab) {
    fs.writeFileSync(`${directory}/anna/data/login.json`, JSON.stringify({ claim_ms_left: 600_000 }));
    await until("a healthy node", () =>
      fetch(`${address}health`).then(
        (it) => it.status === 200,
        () => false,
      ),
    );
    const claim = {
      method: "POST",
      headers: { "Content-Type": "application/json" },
      body: JSON.stringify({ password: PASSWORD }),
    };
    const { token } = await (await fetch(`${address}claim`, claim)).json();
    assert.ok(token);
    await tab.page.goto(`${address}#token=${token}`);
    assert.equal(await tab.page.evaluate(() => isSecureContext), false);
  },

  async "a new ntfy topic is saved, and its QR code scans in the dark theme"(tab) {
    await open(tab, "settings/alerts");
    await tab.sees("#alerts", "Nobody tells you yet");
    await look(tab, "alerts-empty");
    await tab.press("#new-topic");
    const topic = await valueOf(tab, "#subscribe[open] textarea");
    assert.match(topic, /^hypernode-\w{20}$/);
    assert.equal(api("v1/settings").contact, `https://ntfy.sh/${topic}`);
    await tab.page.emulateMediaFeatures([{ name: "prefers-color-scheme", value: "dark" }]);
    assert.equal(await scan(tab, "#alerts .qr"), `https://ntfy.sh/${topic}`);
    await look(tab, "alerts-topic");
  },

  async "a link to a channel is refused with the reason, and a pasted address gets a test"(tab) {
    await tab.press("#change summary");
    await tab.fill("[name=contact]", "https://discord.com/channels/1/2");
    await tab.press("#contact button");
    await tab.sees("#contact [role=alert]", "webhook");
    await look(tab, "alerts-refused");
    tab.checkConsole(/status of 400 .*settings$/);
    await tab.fill("[name=contact]", " ntfy.example.org/anna ");
    await tab.press("#contact button");
    await tab.sees("#alerts", "Alerts go to ntfy.example.org", "This board tells you");
    await tab.press("#test");
    await tab.sees("#alerts .outcome", "The test was sent by anna");
  },

  async "a second contact comes and goes, and the browser's time zone is taken only once"(tab) {
    await tab.press("#second summary");
    await tab.fill("[name=second]", "ben@example.org");
    await tab.press("#second-contact button");
    await tab.sees("#second", "Second contact: ben@example.org");
    await tab.press("#no-second");
    await tab.press("#second .danger");
    await tab.sees("#second", "Add a second contact");
    for (const zone of ["Asia/Tokyo", "Europe/Lisbon"]) {
      await tab.page.emulateTimezone(zone);
      await tab.page.reload();
      await tab.sees("#zone summary", "Asia/Tokyo");
    }
    await tab.press("#second summary");
    await tab.press("#zone summary");
    await tab.page.select("[name=zone]", "Europe/Lisbon");
    await tab.press("#zone button");
    await tab.sees("#zone summary", "Europe/Lisbon");
    await look(tab, "alerts-second");
    await tab.page.emulateTimezone();
  },

  async "alerts are muted for the chosen time, and unmuted"(tab) {
    await tab.page.select("#mute select", "4");
    await tab.press("#mute button");
    await tab.sees("#alerts .outcome", "Muted until");
    assert.equal(Math.round((api("v1/watch").muted_until - Date.now()) / 3600_000), 4);
    await look(tab, "alerts-muted");
    await tab.press("#mute button");
    await tab.sees("#mute", "Mute for");
    assert.equal(api("v1/watch").muted_until, null);
  },

  async "one invitation is revoked, and one with a pasted address goes to ben"(tab) {
    await open(tab, "settings/invite");
    await tab.sees("#router");
    await look(tab, "invite-empty");
    await tab.press("#invite form button");
    await tab.sees("#invite .warn", "only in your home");
    await tab.press("#invitations .asks");
    await look(tab, "invite-private");
    await tab.press("#invitations .danger");
    await tab.sees("#invitations .outcome", "revoked");
    assert.deepEqual(await tab.texts("#invite textarea"), []);
    assert.deepEqual(api("v1/invitations").invitations, []);
    await tab.press("#invite form summary");
    await tab.fill("[name=address]", ` http://${process.env.PUBLIC_IP}/ `);
    await tab.press("#invite form button");
    const message = await valueOf(tab, "#invite textarea");
    assert.match(message, /paste this whole message/);
    const line = message.split("\n").at(-1) ?? "";
    fs.writeFileSync(`${directory}/line`, line);
    fs.renameSync(`${directory}/line`, `${directory}/invitation`);
    await tab.sees(`#invite a[href^=mailto][href$="${line}"]`);
    await tab.press("#line-code summary");
    assert.equal(await scan(tab, "#invite .qr"), line);
    await tab.sees("#invitations li", "Used by ben");
    await look(tab, "invite-line");
    on("anna", "members", "admit", "ben");
  },

  async "records are found by words, topic and sender, however many are newer"(tab) {
    api("v1/records?wait=sealed", [
      { topic: "home/rent", content: `The ${LONG} is paid` },
      { topic: "garden", content: "Paid the gardener" },
    ]);
    api(
      "v1/records?wait=sealed",
      Array.from({ length: 510 }, (_, at) => ({ topic: "weather", content: `rain ${at}` })),
    );
    await open(tab, "records");
    await tab.press("#search summary");
    await search(tab, { words: "PAID" }, "2 records found.");
    await look(tab, "search");
    await search(tab, { words: " paid  müller" }, "1 record found.");
    await tab.sees("#records li", LONG);
    await search(tab, { prefix: "weather" }, "50 records found so far.");
    await tab.press("#older");
    await tab.sees("#search", "100 records found so far.");
    assert.deepEqual(
      await tab.texts("#records li .content"),
      Array.from({ length: 100 }, (_, at) => `rain ${509 - at}`),
    );
    await search(tab, { prefix: "gar", sender: "anna" }, "1 record found.");
    await search(tab, { words: "snow" }, "0 records found.");
    await search(tab, { sender: "nobody" }, "no member's name");
    tab.checkConsole(/status of 400 .*sender=nobody/);
  },

  async "a key is deleted only after the question, also one that is no text"(tab) {
    for (const key of [{ key: LONG }, { key: `${LONG}/2` }, { key_base64: "/w==" }])
      api("v1/kv/put", { ...key, value: "open" });
    await open(tab, "keys");
    await tab.sees("#keys header", "3 keys");
    await tab.press("#keys .asks");
    await tab.press("#keys .asks");
    assert.deepEqual(await tab.texts("#keys .danger"), []);
    await tab.press("#keys .asks");
    await look(tab, "key-delete");
    await tab.press("#keys .danger");
    await tab.sees("#keys header", "2 keys");
    await tab.press("#keys li:last-child .asks");
    await tab.press("#keys .danger");
    await tab.sees("#keys header", "1 key,");
    assert.equal(api("v1/kv").keys[0].key, `${LONG}/2`);
  },

  async "the browser's hash is that of b2sum, at the edges of blocks and pieces"(tab) {
    for (const size of [0, 1, 127, 128, 129, MIB, MIB + 1]) {
      const data = randomBytes(size);
      const script = `import("./page/blake2b.js").then((it) => it.hashFile(new Blob([Uint8Array.from(atob("${data.toString("base64")}"), (c) => c.charCodeAt(0))]), () => {}))`;
      assert.equal(
        await tab.page.evaluate(script),
        execFileSync("b2sum", ["-l", "256"], { input: data, encoding: "utf8" }).slice(0, 64),
      );
    }
  },

  async "a huge file shows its progress and is cancelled, and a proof from the page passes the command"(tab) {
    fs.writeFileSync(`${directory}/huge`, "");
    fs.truncateSync(`${directory}/huge`, 100_000 * MIB);
    fs.writeFileSync(FILE, randomBytes(3 * MIB + 5));
    await open(tab, "stamp");
    await choose(tab, "#stamp [name=file]", `${directory}/huge`);
    await tab.press("#stamp form button");
    await tab.sees("#stamp progress");
    await look(tab, "stamp-reading");
    await tab.press("#stamp [type=button]");
    await tab.sees("#stamp [aria-disabled=false]");
    assert.deepEqual(await tab.texts("#stamp .note"), []);
    await choose(tab, "#stamp [name=file]", FILE);
    await tab.press("#stamp form button");
    await tab.press("#stamp .outcome button");
    const proof = await downloaded(`${FILE.split("/").pop()}.proof`);
    await tab.press("#network-file");
    assert.equal(hypernode("verify", FILE, proof, "--network", await downloaded("network.toml")).writer_name, "anna");
  },

  async "a proof from the command passes the page, as a file and in a mail, but not for another file"(tab) {
    const [note, proof] = [`${directory}/note.txt`, `${directory}/note.txt.proof`];
    fs.writeFileSync(note, "I owe ben a cake");
    on("anna", "stamp", note, "--wrap");
    /** @param {string} file @param {string | null} its @param {string} verdict */
    async function check(file, its, verdict) {
      await choose(tab, "#verify [name=file]", file);
      if (its) await choose(tab, "#verify [name=proof]", its);
      assert.deepEqual(await tab.texts("#verify .good"), []);
      await tab.press("#verify form button");
      await tab.sees("#verify .note", verdict);
    }
    await check(note, null, "proof is missing");
    await check(note, proof, "The proof is good");
    await look(tab, "stamp-done");
    await check(FILE, proof, "another file");
    await look(tab, "verify-failed");
    await check(proof, FILE, "swapped");
    fs.writeFileSync(`${proof}.txt`, `\ufeff${fs.readFileSync(proof)}`, "utf16le");
    await check(note, `${proof}.txt`, "The proof is good");
    await tab.press("#verify summary");
    await tab.fill("[name=pasted]", `Dear Ben,\n\n${fs.readFileSync(proof)}\nAnna`);
    await check(note, FILE, "The proof is good");
    tab.checkConsole(/status of 422 .*verify$/);
  },

  async "a backup needs the password"(tab) {
    await open(tab, "settings/backup");
    await tab.sees("#backup", "no backup yet");
    await tab.fill("#backup [name=password]", "not the password");
    await tab.press("#backup form button");
    await tab.sees("#backup [role=alert]", "wrong");
    await look(tab, "backup-refused");
    tab.checkConsole(/status of 403 .*backup$/);
    await tab.fill("#backup [name=password]", PASSWORD);
    await tab.press("#backup form button");
    await tab.sees("#save-again");
    const file = await downloaded((await tab.texts("#backup p b"))[0]);
    assert.match(fs.readFileSync(file, "utf8"), /END-HYPERNODE-BACKUP/);
    await tab.sees("#backup .good", "up to date");
    await look(tab, "backup-done");
  },

  async "a waiting update is allowed, and that is taken back"(tab) {
    await open(tab, "settings/update");
    await tab.sees("#update", "Only a card or the Debian package updates itself");
    fs.writeFileSync("/etc/hypernode-update.toml", 'keys = ["RWa", "RWb"]\nnames = ["Paula", "<i>Peter"]');
    await tab.sees("#update", "It updates by itself", "2 of these publishers: Paula, <i>Peter");
    await look(tab, "update-automatic");
    await tab.press("#switch-updates");
    await tab.sees("#update", "It updates when you allow it");
    assert.equal(api("v1/update").automatic, false);
    await tab.press("#switch-updates");
    await tab.sees("#update", "It updates by itself");
    const waiting = { version: "9.0.0", why: "it waits for your consent", can_allow: true };
    const rejected = { version: "8.0.0", why: "the node did not become healthy with it" };
    reportAsUpdater({ problem: "the source does not answer" });
    await tab.sees("#update .bad", "The source does not answer");
    reportAsUpdater({ checked_at: Date.now() - 3 * 86_400_000 });
    await tab.sees("#update .bad", "not looked for updates for 3 days");
    reportAsUpdater({ installing: "8.0.0" });
    await tab.sees("#update", "8.0.0 is being installed");
    reportAsUpdater({ waiting, rejected });
    await tab.sees("#update", "9.0.0 is available", "8.0.0 did not work here");
    await look(tab, "update-waits");
    await tab.press("#update button");
    await tab.sees("#update .good", "You have allowed version 9.0.0");
    assert.equal(api("v1/update").allowed, "9.0.0");
    await tab.press("#update button");
    await tab.sees("#update button", "Allow the update");
    assert.equal(api("v1/update").allowed, null);
  },

  async "the only voter is told that she cannot leave"(tab) {
    await open(tab, "settings/leave");
    await tab.sees("#leave", "only you have a vote");
    assert.deepEqual(await tab.texts("#leave button"), []);
  },

  async "a login that can only look gets no buttons that write, and can check a proof"(tab) {
    await logIn(tab, "--read-only");
    for (const card of ["alerts", "invite", "update"]) {
      await open(tab, `settings/${card}`);
      await tab.sees(`#${card}`, "can only look");
      assert.deepEqual(await tab.texts(`#${card} :is(button, input, textarea)`), []);
    }
    await open(tab, "keys");
    await tab.sees("#keys li");
    assert.deepEqual(await tab.texts("#keys button"), []);
    await open(tab, "stamp");
    await tab.sees("#stamp", "can only look");
    await choose(tab, "#verify [name=file]", `${directory}/note.txt`);
    await choose(tab, "#verify [name=proof]", `${directory}/note.txt.proof`);
    await tab.press("#verify form button");
    await tab.sees("#verify .good");
    await look(tab, "read-only");
  },
};

/** @type {Steps} */
const BEN = {
  async "a contact from the configuration is fixed"(tab) {
    await until("ben to be in", () => api("v1/status").standing === "member");
    await logIn(tab);
    await open(tab, "settings/alerts");
    await tab.sees("#alerts", "fixed in the board's configuration");
    assert.deepEqual(await tab.texts("#change, #contact"), []);
    await look(tab, "alerts-fixed");
  },

  async "a closed port gets the router's steps, with this board's address"(tab) {
    await open(tab, "settings/invite");
    await tab.sees("#router[open]", "TCP port 6969", new URL(address).hostname);
    await look(tab, "invite-closed");
  },

  async "ben asks to leave, stays after all, and leaves"(tab) {
    await open(tab, "settings/leave");
    // A node warns only among four voters or so, which take minutes to gather. So the warning is put into its answer.
    await tab.page.evaluate(() => {
      const { json } = Response.prototype;
      Response.prototype.json = async function () {
        return { ...(await json.call(this)), leave_warning: "without ben no voter is left to spare" };
      };
    });
    await tab.press("#leave .asks");
    await tab.sees("#leave .confirm .warn", "no voter is left to spare");
    await look(tab, "leave-asks");
    assert.equal(api("overview").leaving, null);
    await tab.press("#leave .danger");
    await tab.sees("#leave", "You have asked to leave");
    await look(tab, "leave-waits");
    await tab.press("#stay");
    await tab.press("#leave .asks");
    await tab.press("#leave .danger");
    await tab.sees("#stay");
    on("anna", "members", "drop", "ben");
    await tab.sees("#leave .good", "You can switch it off");
    await look(tab, "leave-done");
  },
};

/** @param {Tab} tab */
async function runSteps(tab) {
  for (const [name, step] of Object.entries(owner === "anna" ? ANNA : BEN)) {
    await step(tab);
    tab.finishStep(name);
  }
  assert.deepEqual(
    tab.requests.filter((url) => !url.replace(/^blob:/, "").startsWith(address)),
    [],
  );
}

inBrowser(runSteps, {
  defaultViewport: { width: 390, height: 844 },
  downloadBehavior: { policy: "allow", downloadPath: `${directory}/downloads` },
});
