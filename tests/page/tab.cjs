// A tab of Chromium that notes every error, and waits for what the page shows.

const assert = require("node:assert/strict");
const fs = require("node:fs");
const path = require("node:path");
const { until } = require("./devnet.cjs");

const PAGE = path.join(__dirname, "../../src/shell/http/page");
const POLICY = "default-src 'self'; img-src 'self' data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";
/** @type {Record<string, string>} */
const TYPES = { ".html": "text/html", ".css": "text/css", ".js": "text/javascript", ".svg": "image/svg+xml" };

class Tab {
  /** @param {import("puppeteer-core").Page} page @param {string} [pictures] the directory for screenshots */
  constructor(page, pictures) {
    this.page = page;
    this.pictures = pictures;
    /** @type {string[]} */
    this.errors = [];
    /** @type {string[]} */
    this.requests = [];
    page.on("console", (message) => this.errors.push(`${message.text()} ${message.location().url}`));
    page.on("pageerror", (error) => this.errors.push(String(error)));
    page.on("request", (request) => this.requests.push(request.url()));
  }

  /** Answers requests for the page's files from the checkout. */
  async serveFromDisk() {
    await this.page.setRequestInterception(true);
    this.page.on("request", (request) => {
      const { pathname } = new URL(request.url());
      const name = { "/": "index.html", "/status": "status.html" }[pathname] ?? pathname.match(/^\/page\/(.+)/)?.[1];
      if (!name) return request.continue();
      const [contentType, body] = [TYPES[path.extname(name)], fs.readFileSync(path.join(PAGE, name))];
      return request.respond({ contentType, body, headers: { "Content-Security-Policy": POLICY } });
    });
  }

  /** @param {string} selector */
  texts(selector) {
    return this.page.$$eval(selector, (all) => all.map((element) => element.textContent ?? ""));
  }

  /**
   * Waits for an element that has all these texts.
   * @param {string} selector @param {string[]} parts
   */
  async sees(selector, ...parts) {
    const fits = (/** @type {string} */ text) => parts.every((part) => text.includes(part));
    await until(`${selector} with ${JSON.stringify(parts)}`, async () => (await this.texts(selector)).some(fits));
  }

  /**
   * Presses a link or button by keyboard. A click could miss, since the page moves with each block.
   * @param {string} selector
   */
  async press(selector) {
    await this.sees(selector);
    await this.page.focus(selector);
    await this.page.keyboard.press("Enter");
  }

  /** @param {string} selector @param {string} text */
  async fill(selector, text) {
    await this.page.$eval(selector, (field) => /** @type {HTMLInputElement} */ (field).select());
    await this.page.focus(selector);
    await this.page.keyboard.sendCharacter(text);
  }

  /**
   * Checks that the console is empty, but for the failed requests that a step has provoked.
   * @param {RegExp} [expected]
   */
  checkConsole(expected) {
    assert.deepEqual(this.errors.splice(0).filter((error) => !expected?.test(error)), []);
  }

  /**
   * Checks that the view fits a phone and a desktop, and takes its screenshots.
   * @param {string} name
   */
  async look(name) {
    for (const width of [390, 1280]) {
      await this.page.setViewport({ width, height: 800 });
      const needed = await this.page.evaluate(() => document.documentElement.scrollWidth);
      assert.ok(needed <= width, `${name} needs ${needed} of ${width} pixels`);
      for (const value of this.pictures ? ["dark", "light"] : []) {
        await this.page.emulateMediaFeatures([{ name: "prefers-color-scheme", value }]);
        await this.page.screenshot({ path: `${this.pictures}/${name}-${width}-${value}.png`, fullPage: true });
      }
    }
  }
}

module.exports = { Tab };
