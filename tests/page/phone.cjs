// A phone for `tests/system/lib/phone.py`. Each line of its input is an order in JSON, such as
// `["tap", "#send"]`, and gets a line with the answer. It ends with an error if an order cannot be carried out.

const readline = require("node:readline");
const { until } = require("./devnet.cjs");
const { inBrowser } = require("./tab.cjs");

const SCREEN = { width: 390, height: 844, isMobile: true, hasTouch: true };

inBrowser(async (tab) => {
  const { page } = tab;
  await page.setViewport(SCREEN);
  page.setDefaultTimeout(60_000);
  const input = await page.createCDPSession();

  /** Scrolls to a control, and touches it once it is visible and nothing covers it. @param {string} selector */
  async function tap(selector) {
    const { x, y } = await until(`${selector} to be in reach`, () =>
      page.evaluate((selector) => {
        const control = [...document.querySelectorAll(selector)].find(
          (it) => it.checkVisibility() && it.ariaDisabled !== "true",
        );
        control?.scrollIntoView({ block: "center" });
        const box = control?.getClientRects()[0];
        const point = box && { x: box.x + box.width / 2, y: box.y + box.height / 2 };
        return point && control.contains(document.elementFromPoint(point.x, point.y)) ? point : null;
      }, selector),
    );
    // Both go out at once. On a busy machine, waiting for the first would make a long press of the tap.
    await Promise.all([
      input.send("Input.dispatchTouchEvent", { type: "touchStart", touchPoints: [{ x, y }] }),
      input.send("Input.dispatchTouchEvent", { type: "touchEnd", touchPoints: [] }),
    ]);
  }

  /** @type {Record<string, (...words: string[]) => Promise<unknown>>} */
  const orders = {
    open: (address) => page.goto(address).then(() => null),
    tap,
    async type(selector, text) {
      await tap(selector);
      await tab.fill(selector, text);
    },
    // The list that a tap opens is the browser's own, and no part of the page.
    async select(selector, value) {
      await page.waitForSelector(`${selector} option[value="${value}"]`);
      await page.select(selector, value);
    },
    async choose(selector, file) {
      const [chooser] = await Promise.all([page.waitForFileChooser(), tap(selector)]);
      await chooser.accept([file]);
    },
    async downloadTo(downloadPath) {
      const session = await page.createCDPSession();
      await session.send("Page.setDownloadBehavior", { behavior: "allow", downloadPath });
    },
    // While the browser goes from one page to the next, it shows nothing.
    read: (selector) =>
      page
        .$$eval(selector, (all) => all.map((it) => (it instanceof HTMLTextAreaElement ? it.value : it.textContent)))
        .catch(() => []),
    async look(name) {
      if (!tab.pictures) return tab.checkAccessibility(name);
      await tab.look(name);
      await page.setViewport(SCREEN);
    },
  };
  for await (const line of readline.createInterface(process.stdin)) {
    const [order, ...words] = JSON.parse(line);
    console.log(JSON.stringify((await orders[order](...words)) ?? null));
  }
});
