// A holder finds a node in the public list with a phone, and opens the link that a devnet has printed.
//
//   node tests/page/holder.cjs [--pictures DIRECTORY] PAGE OWNER [LINK]

const assert = require("node:assert/strict");
const { inBrowser, positionals } = require("./tab.cjs");

const [address, owner, link] = positionals;

inBrowser(async (tab) => {
  await tab.page.setViewport({ width: 390, height: 844 });
  await tab.page.goto(`${address}masternodes`);
  await tab.sees("#health", "masternodes active", "collateral");
  await tab.sees("#offer", "10,000 coins", "about", "for all nodes");
  await tab.look("list");
  await tab.page.setViewport({ width: 390, height: 844 });
  await tab.fill("[type=search]", "<b>nobody&limit=0");
  await tab.sees("#directory", "None matches");
  await tab.fill("[type=search]", owner);
  await tab.sees("#directory tbody tr:only-child", owner.slice(0, 8), "active", "%");
  await tab.press("#directory tbody a");
  await tab.sees("#directory .facts", owner);
  await tab.look("list-node");
  await tab.press(`#directory .facts a[href='#/reward/${owner}']`);
  await tab.sees("#directory", "of one reward address");
  await tab.sees("#payouts", "to this reward address", "coins in the last");
  await tab.page.goto(`${address}masternodes#/`);
  await tab.sees("[type=search]");
  await tab.fill("[type=search]", owner);
  await tab.sees("#directory tbody tr:only-child");
  const [name] = await tab.texts("#directory tbody b");
  await tab.page.goto(`${address}masternodes#/node/${name}`);
  await tab.sees("#directory .facts", owner);
  const ownPaths = /^(masternodes($|#)|page\/|overview\/(masternodes\?|notices$))/;
  assert.deepEqual(
    tab.requests.filter((url) => !ownPaths.test(url.replace(address, ""))),
    [],
  );
  tab.finishStep("the list finds one node");
  if (!link) return;

  await tab.page.goto(address);
  await tab.sees("#login", "hypernode page");
  assert.doesNotMatch((await tab.texts("main")).join(), /\bcard\b/);
  await tab.page.goto("about:blank");
  await tab.page.goto(link);
  await tab.sees("nav [aria-current]", "My node");
  await tab.sees("#share", "Today", `Earned for ${owner}`);
  await tab.sees("#total", "coins", "payout");
  await tab.sees("#next-payout", "about");
  await tab.sees("#payouts li", "coins");
  await tab.press("#tax-export summary");
  await tab.fill("#tax-export [name=ticker]", "BIS");
  const exported = tab.page.waitForResponse((it) => it.url().includes("layout="));
  await tab.press("#tax-export button");
  assert.match((await (await exported).json()).csv, /^Koinly Date,.*\n.* UTC,[\d.]+,BIS,reward,/);
  await tab.sees("footer a[href=masternodes]");
  await tab.look("my-node");
  await tab.press("nav a[href='#/settings']");
  await tab.press("a[href='#/settings/name']");
  await tab.sees("#board-name input");
  await tab.fill("[name=board_name]", "Attic 2");
  await tab.press("#board-name button");
  await tab.sees("h1", "Attic 2");
  await tab.press("nav a[href='#/settings']");
  await tab.press("a[href='#/settings/backup']");
  await tab.sees("#backup", "has none yet");
  assert.deepEqual(await tab.texts("#backup [name=password]"), []);
  await tab.press("#backup a[href='#/settings/password']");
  await tab.sees("#password", "hypernode page --reset-password");
  await tab.press("nav a[href='#/network']");
  await tab.sees("#turn", "Next turn");
  await tab.press("nav a[href='#/round']");
  await tab.sees("#picture", "node-2");
  await tab.look("coin-round");
  tab.finishStep("the link opens My node");
});
