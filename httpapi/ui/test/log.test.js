import assert from "node:assert/strict";
import { test } from "node:test";
import { begin } from "./node.js";

const ui = await begin();

test("the first event appears by itself, and leads to all about it", async () => {
  const page = await ui.open();
  await page.getByText("There are no events yet").waitFor();
  await ui.append("account-7", "FundsDeposited", { amount: 12.5 });
  const list = page.getByRole("list", { name: "Events, newest first" }); // the contents have a link of this name, too
  await list.getByRole("link", { name: "FundsDeposited" }).click();
  await page.getByRole("heading", { name: "FundsDeposited" }).waitFor();
  const side = page.getByRole("complementary");
  assert.match(await side.innerText(), /"amount": 12.5/);
  assert.match(page.url(), /#\/log\?event=\d+$/);
  await side.getByRole("link", { name: "account-7" }).click();
  await page.getByRole("heading", { name: "account-7" }).waitFor();
  await page.goBack();
  await page.getByRole("heading", { name: "FundsDeposited" }).waitFor();
});

test("what events say stays text, whatever it is", async () => {
  const markup = "<img src=x onerror=document.title='taken'>";
  const hidden = "safe\u202Egnp.exe\u0007";
  const rest = { tags: [markup], correlation_id: markup, causation_id: markup, meta: { [markup]: markup }, id: markup };
  const position = await ui.append(`note-${markup}`, markup, { [markup]: markup, hidden }, rest);
  const page = await ui.open(`#/log?event=${position}`);
  await page.getByRole("heading", { name: markup }).waitFor();
  assert.match(await page.getByRole("complementary").innerText(), /safe⟨202E⟩gnp\.exe/);
  await page
    .getByRole("complementary")
    .getByRole("link", { name: `note-${markup}` })
    .click();
  await page.getByRole("heading", { name: `note-${markup}` }).waitFor();
  assert.equal(await page.locator("img").count(), 0);
  assert.doesNotMatch(await page.title(), /^taken/);
  const turned = await page.evaluate(() => {
    try {
      document.body.innerHTML = "<p>";
    } catch (error) {
      return String(error);
    }
    return "";
  });
  assert.match(turned, /TrustedHTML/);
  ui.said.length = 0; // the browser reports that
});

test("a megabyte of data neither fills the list nor the page", async () => {
  const position = await ui.append("doc-1", "PageSaved", { text: "dark and stormy ".repeat(65_000) });
  const page = await ui.open(`#/log?event=${position}`);
  await page.getByRole("button", { name: /^Save all .* KB/ }).waitFor();
  assert((await page.evaluate(() => document.body.textContent?.length ?? 0)) < 50_000);
});

test("a link keeps the filter, and the keys step through what it shows", async () => {
  for (const n of [1, 2, 3]) {
    await ui.append(`order-${n}`, "OrderPlaced", { n }, { tags: ["customer:9"] });
    await ui.append(`order-${n}`, "OrderPaid", { n });
  }
  const page = await ui.open();
  const filter = page.getByRole("combobox", { name: "Filter" });
  await filter.fill("order type:OrderPlaced tag:customer:9");
  await filter.press("Enter");
  const list = page.getByRole("list", { name: "Events, newest first" });
  await list.getByRole("link").nth(2).waitFor();
  const colleague = await ui.open(new URL(page.url()).hash);
  const same = colleague.getByRole("list", { name: "Events, newest first" }).getByRole("link");
  await same.nth(2).waitFor();
  assert.equal(await same.count(), 3);
  await same.first().focus();
  await colleague.keyboard.press("ArrowDown");
  await colleague.getByRole("complementary").getByText('"n": 2').waitFor();
  await colleague.keyboard.press("/");
  await colleague.keyboard.type("order-3\n");
  await colleague.getByRole("heading", { name: "order-3" }).waitFor();
  await filter.fill("since:soon");
  await filter.press("Enter");
  await page.getByRole("alert").getByText("“soon” is not a valid time").waitFor();
});

test("new events wait while somebody reads, and the list says how many passed by", async () => {
  const page = await ui.open();
  const list = page.getByRole("list", { name: "Events, newest first" });
  const first = list.getByRole("link").first();
  await first.focus();
  const read = await first.innerText();
  const events = Array.from({ length: 350 }, (_, n) => ({ stream: "burst-1", type: "Burst", data: { n } }));
  await ui.ask("/v1/append", { events });
  const passed = await page.getByText(/^\d+ events not displayed/).innerText();
  const waiting = await page.getByRole("button", { name: /^More than \d+ new ↑/ }).innerText();
  const [missed = 0, fetched = 0] = [passed, waiting].map((text) => Number(/\d+/.exec(text)?.[0]));
  assert.equal(missed + fetched, 350);
  assert(fetched < 60, `the list fetched ${fetched} events, and has no room for them`);
  assert.equal(await first.innerText(), read);
  await page.getByRole("button", { name: /new ↑/ }).click();
  await list.getByText("n 349").waitFor();
  await page.getByRole("button", { name: "Live", pressed: true }).click();
  await ui.append("burst-1", "Quiet", {});
  await page.waitForTimeout(1200); // two turns in which nothing may come
  assert.equal(await list.getByText("Quiet").count(), 0);
  await page.getByRole("button", { name: "Live", pressed: false }).click();
  await list.getByText("Quiet").waitFor();
});

test("the first events wait for five requests, and for nothing that the log can do without", async () => {
  const page = await ui.browser.newPage();
  /** @type {string[]} */
  const asked = [];
  page.on("request", (request) => asked.push(new URL(request.url()).pathname.replace(/^.*\//, "")));
  await page.route(/\/v1\/(cluster|names|counts|attention)|\.svg/, () => {}); // they never come
  await page.goto(`${ui.node}/ui/`);
  await page.getByRole("list", { name: "Events, newest first" }).getByRole("link").first().waitFor();
  const needed = asked
    .slice(0, asked.indexOf("events") + 1)
    .filter((name) => !/^cluster$|^attention$|\.svg$/.test(name));
  assert.deepEqual(needed, ["", "ui.css", "ui.js", "whoami", "events"]);
});

test("a second visit fetches no script again", async () => {
  const sizes = () =>
    performance
      .getEntriesByType("resource")
      .filter(({ name }) => /\.(js|css)$/.test(name))
      .map((entry) => /** @type {PerformanceResourceTiming} */ (entry).transferSize);
  await ui.open();
  assert.deepEqual(await (await ui.open()).evaluate(sizes), [0, 0]);
});

/**
 * Waits until a page has made no such request for a second.
 * @param {import("playwright-core").Page} page
 * @param {(url: string) => boolean} counts
 */
async function calm(page, counts) {
  for (;;) {
    const asked = page.waitForRequest((request) => counts(request.url()), { timeout: 1000 });
    if (
      await asked.then(
        () => false,
        () => true,
      )
    )
      return;
  }
}

test("a page that sees nothing new makes one small request twice a second", async () => {
  const page = await ui.open();
  await page.getByRole("list", { name: "Events, newest first" }).getByRole("link").first().waitFor();
  await calm(page, (url) => !/\/v1\/(events\?|cluster$|attention)/.test(url)); // it asks for the rest once
  /** @type {import("playwright-core").Request[]} */
  const asked = [];
  const begun = Date.now();
  page.on("requestfinished", (request) => request.url().includes("/v1/") && asked.push(request));
  await page.waitForTimeout(3000);
  const seconds = (Date.now() - begun) / 1000; // a busy machine takes longer
  const events = asked.filter((request) => request.url().includes("/v1/events?"));
  const others = asked.filter((request) => !request.url().includes("/v1/events?"));
  assert(events.length >= 1 && events.length <= 2 * seconds + 1, `${events.length} requests in ${seconds} s`);
  for (const request of events) {
    const { responseBodySize, responseHeadersSize } = await request.sizes();
    assert(responseBodySize < 50 && responseHeadersSize < 400, `${responseHeadersSize} + ${responseBodySize} bytes`);
  }
  assert(others.length <= seconds, others.map((request) => request.url()).join(" "));
  for (const request of others) {
    assert.match(request.url(), /\/v1\/(cluster$|attention)/);
    if (request.url().includes("attention")) continue; // the node looks again only after two seconds
    assert.equal(await request.headerValue("cache-control"), "max-age=3", "each would make the node ask all others");
  }
});

test("a hidden page asks for nothing", async () => {
  const page = await ui.open();
  await page.getByRole("list", { name: "Events, newest first" }).getByRole("link").first().waitFor();
  const hide = (/** @type {boolean} */ hidden) => {
    Object.defineProperty(document, "hidden", { value: hidden, configurable: true });
    document.dispatchEvent(new Event("visibilitychange"));
  };
  await page.evaluate(hide, true);
  await calm(page, (url) => url.includes("/v1/")); // what was asked before
  let asked = 0;
  page.on("request", (request) => request.url().includes("/v1/") && asked++); // scripts come once
  await page.waitForTimeout(1500);
  assert.equal(asked, 0);
  await page.evaluate(hide, false);
  await page.waitForRequest(/v1\/events/);
});

test("the bars over the log lead into the past, also by keyboard, and back to now", async () => {
  const page = await ui.open();
  const quiet = page.getByRole("list", { name: "Events, newest first" }).getByRole("link", { name: "Quiet" });
  const bars = page.getByRole("slider", { name: "Go to a time" });
  await quiet.waitFor();
  await page.getByText(/^now: /).waitFor();
  await bars.focus();
  await bars.press("Home");
  await page.waitForURL(/to_time=/);
  await page.getByRole("button", { name: "Live", pressed: false }).waitFor();
  await quiet.waitFor({ state: "detached" });
  assert.equal(await bars.evaluate((element) => element === document.activeElement), true, "the focus was lost");
  await page.getByRole("button", { name: "Live" }).click();
  await quiet.waitFor();
  await page.getByRole("link", { name: "burst", exact: true }).click();
  await page.waitForURL(/category=burst/);
});

test("a page on which more comes than one can see asks once a second", async () => {
  const page = await ui.open();
  await page.getByRole("list", { name: "Events, newest first" }).getByRole("link").first().waitFor();
  const many = Array.from({ length: 200 }, (_, n) => ({ stream: "flood-1", type: "Flood", data: { n } }));
  let isOver = false;
  const flood = (async () => {
    while (!isOver) await Promise.all([ui.ask("/v1/append", { events: many }), page.waitForTimeout(100)]);
  })();
  await page.getByText(/not displayed/).waitFor();
  let asked = 0;
  const begun = Date.now();
  page.on("request", (request) => request.url().includes("/v1/events?") && asked++);
  await page.waitForTimeout(4000);
  const seconds = (Date.now() - begun) / 1000;
  isOver = true;
  await flood;
  assert(asked >= 1 && asked <= seconds + 1, `${asked} requests in ${seconds} s`);
});

test("an old event stands in its surroundings, and one press leads back to the newest", async () => {
  const events = Array.from({ length: 600 }, (_, n) => ({ stream: `past-${n % 3}`, type: "Passed", data: { n } }));
  const { first_position: first } = await ui.ask("/v1/append", { events });
  const page = await ui.open(`#/log?event=${first + 50}`);
  const list = page.getByRole("list", { name: "Events, newest first" });
  await list.locator("[aria-current]").getByText("n 50", { exact: true }).waitFor();
  await list.getByText("n 51", { exact: true }).waitFor();
  await list.getByText("n 49", { exact: true }).waitFor();
  await page.getByRole("button", { name: "Live", pressed: false }).waitFor();
  await page.getByRole("button", { name: "Newest ↑" }).click();
  await list.getByText("n 599", { exact: true }).waitFor();
});

test("a line shows where somebody stopped reading, and how much is new since", async () => {
  const page = await ui.open();
  const list = page.getByRole("list", { name: "Events, newest first" });
  const position = Number(await list.getByRole("link").first().getAttribute("data-position"));
  const log = (await ui.ask("/v1/cluster")).log;
  // The page counts by time, so this moment must be later than all earlier events, and earlier than the next two.
  const time = Date.now() + 1;
  while (Date.now() <= time) await page.waitForTimeout(1);
  await ui.append("new-1", "Came", { n: "first" });
  await ui.append("new-1", "Came", { n: "second" });
  await page.evaluate((seen) => localStorage.setItem("cairn-seen", seen), JSON.stringify({ log, position, time }));
  const later = await ui.browser.newPage();
  const minutes = 20 * 60_000;
  await later.clock.install({ time: Date.now() + minutes });
  await later.route("**/v1/cluster", async (route) => {
    const response = await route.fetch();
    const time = new Date(Date.now() + minutes).toISOString();
    await route.fulfill({ response, json: { ...(await response.json()), time } });
  });
  await later.goto(`${ui.node}/ui/`);
  await later
    .getByRole("listitem")
    .filter({ hasText: /^2 events since .* ↑$/ })
    .waitFor();
  await ui.needs(later, 0); // what is new since yesterday?
});
