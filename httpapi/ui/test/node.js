// A node of its own for each test file, and a browser that looks at it. A message in the browser's console fails the
// test: there the Content-Security-Policy complains, too.

import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtemp, readFile, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { after, afterEach } from "node:test";
import { promisify } from "node:util";
import { chromium } from "playwright-core";

const program = process.env["CAIRN"] ?? "";

/** Starts a node, and returns when it is ready. @param {string} folder @param {Record<string, string>} settings */
async function startNode(folder, settings) {
  const node = spawn(program, ["dev", "--single", "--data", join(folder, "data")], {
    env: { ...process.env, CAIRN_DISK_RESERVE: "0", ...settings },
    stdio: ["ignore", "pipe", "inherit"],
  });
  for await (const address of createInterface(node.stdout)) return { node, address };
  throw new Error("the node has ended before it was ready");
}

/**
 * A node and a browser until the tests of a file have ended.
 * @param {Record<string, string>} settings environment variables for the node
 */
export async function begin(settings = {}) {
  assert(program, "CAIRN must name the program cairn");
  const folder = await mkdtemp(join(tmpdir(), "cairn-ui-"));
  const { node, address } = await startNode(folder, settings);
  const options = ["--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking"];
  options.push("--disable-component-update", "--disable-sync");
  if (process.getuid?.() === 0) options.push("--no-sandbox"); // Chromium does not start as root otherwise
  // Playwright switches off limits that people's browsers have, such as how often a page may change its address.
  const limits = [
    "ipc-flooding-protection",
    "background-timer-throttling",
    "backgrounding-occluded-windows",
    "renderer-backgrounding",
    "popup-blocking",
  ];
  const executablePath = process.env["CHROMIUM"] ?? "/usr/bin/chromium";
  const browser = await chromium.launchPersistentContext(join(folder, "browser"), {
    executablePath,
    headless: true,
    args: options,
    ignoreDefaultArgs: limits.map((limit) => `--disable-${limit}`),
  });
  await browser.addInitScript(() => {
    const counted = /** @type {any} */ (globalThis);
    counted.clicks = 0;
    addEventListener("pointerdown", () => counted.clicks++, { capture: true });
  });
  browser.setDefaultTimeout(120_000); // CI may be slow
  const ui = new UI(address, browser, folder);
  after(async () => {
    await browser.close();
    node.kill();
    await once(node, "exit");
    await rm(folder, { recursive: true, force: true, maxRetries: 20 }); // its processes may still write
  });
  // The first tab keeps the window open, because each new window spends about a CPU second on Chromium's own interface.
  const [blank] = browser.pages();
  afterEach(async () => {
    for (const page of browser.pages()) if (page !== blank) await page.close();
    assert.deepEqual(ui.said.splice(0), [], "the browser's console");
  });
  return ui;
}

class UI {
  /** What the browser's console said. @type {string[]} */
  said = [];

  /** @param {string} node @param {import("playwright-core").BrowserContext} browser @param {string} folder */
  constructor(node, browser, folder) {
    this.folder = folder;
    this.node = node;
    this.browser = browser;
    this.token = "";
    browser.on("console", (message) => {
      const isRefusal = message.text().startsWith("Failed to load resource"); // a test looks for what the page makes of it
      if (["error", "warning"].includes(message.type()) && !isRefusal) this.said.push(message.text());
    });
    browser.on("weberror", (error) => this.said.push(String(error.error())));
  }

  /** Opens the web UI at an address such as #/work. @param {string} [address] */
  async open(address = "") {
    const page = await this.browser.newPage();

    await page.goto(`${this.node}/ui/${address}`);
    return page;
  }

  /** Fails if somebody had to click more often since the page was opened. @param {import("playwright-core").Page} page @param {number} most */
  async needs(page, most) {
    const clicks = await page.evaluate(() => /** @type {any} */ (globalThis).clicks);
    assert(clicks <= most, `it took ${clicks} clicks, and ${most} are enough`);
  }

  /** Runs a command of cairn to its end, and returns its output. @param {...string} args */
  async cairn(...args) {
    const { stdout } = await promisify(execFile)(program, args, { env: { ...process.env, CAIRN_NODE: this.node } });
    return stdout.trim();
  }

  /** Starts a command that goes on until the test ends it. @param {...string} args */
  start(...args) {
    const env = { ...process.env, CAIRN_NODE: this.node, XDG_CACHE_HOME: this.folder };
    return spawn(program, args, { env, stdio: ["ignore", "pipe", "ignore"] });
  }

  /** @param {string} path @param {any} [body] @param {string} [method] @returns {Promise<any>} */
  async ask(path, body, method = body === undefined ? "GET" : "POST") {
    /** @type {Record<string, string>} */
    const headers = { "content-type": "application/json" };
    if (this.token) headers["authorization"] = `Bearer ${this.token}`;
    const response = await fetch(this.node + path, {
      method,
      headers,
      body: body === undefined ? null : JSON.stringify(body),
    });
    const text = await response.text();
    assert(response.ok, `${method} ${path}: ${text}`);
    return text ? JSON.parse(text) : null;
  }

  /** @param {string} stream @param {string} type @param {any} data @param {object} [rest] */
  async append(stream, type, data, rest = {}) {
    return (await this.ask("/v1/append", { events: [{ stream, type, data, ...rest }] })).first_position;
  }
}

/** The source of axe, which looks for what people with disabilities could not use. */
export const axe = await readFile(new URL("../node_modules/axe-core/axe.min.js", import.meta.url), "utf8");
