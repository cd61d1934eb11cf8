// People sign in with a real provider of OpenID Connect, which runs in this process. It allows no requests from pages.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { generateKeyPairSync, randomUUID } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { after, before, test } from "node:test";
import Provider from "oidc-provider";
// @ts-expect-error: this module has no types
import { createMemoryAdapter } from "oidc-provider/lib/adapters/memory_adapter.js";
import { begin } from "./node.js";

const home = mkdtempSync(join(tmpdir(), "cairn-ui-signin-"));
const secret = join(home, "secret");
writeFileSync(secret, "a secret for tests alone", { mode: 0o600 });
process.env["XDG_CONFIG_HOME"] = home;
const ui = await begin({ CAIRN_AUTH: "true", CAIRN_SECRET_FILE: secret });

const server = createServer((request, response) => answer(request, response)).listen(0, "127.0.0.1");
await once(server, "listening");
const issuer = `http://127.0.0.1:${/** @type {import("node:net").AddressInfo} */ (server.address()).port}`;
after(() => {
  server.close();
  server.closeAllConnections();
  rmSync(home, { recursive: true });
});

/** @type {Record<string, string[]>} */
const groups = { ann: ["staff", "billing"], bob: ["choir"] };

const adapter = createMemoryAdapter();

/** The provider with a new key. Its sessions stay, because all instances share the adapter. */
function withNewKey() {
  const key = generateKeyPairSync("rsa", { modulusLength: 2048 }).privateKey.export({ format: "jwk" });
  const provider = new Provider(issuer, {
    adapter,
    clients: [
      {
        client_id: "cairn",
        application_type: "native", // so that the port of a redirect address on loopback may be any
        token_endpoint_auth_method: "none",
        redirect_uris: [`${ui.node}/ui/`, "http://127.0.0.1/callback"],
        grant_types: ["authorization_code", "refresh_token", "urn:ietf:params:oauth:grant-type:device_code"],
      },
    ],
    jwks: { keys: [{ ...key, kid: randomUUID() }] },
    cookies: { keys: ["for tests alone"] },
    claims: { email: ["email", "email_verified"], groups: ["groups"] },
    conformIdTokenClaims: false,
    features: { deviceFlow: { enabled: true } },
    findAccount: (_, sub) => ({
      accountId: sub,
      claims: () => ({ sub, email: `${sub}@example.com`, email_verified: true, groups: groups[sub] }),
    }),
  });
  // Its pages would load fonts from elsewhere.
  provider.use(async (context, next) => {
    await next();
    if (typeof context.body === "string") context.body = context.body.replace(/@import url\(.*?\);/g, "");
  });
  return provider.callback();
}
let answer = withNewKey();

before(async () => {
  const operator = (/** @type {string[]} */ ...args) => ui.cairn("token", ...args, "--secret-file", secret);
  ui.token = await operator("create", "root", "--admin");
  await operator("provider", "set", "company", "--issuer", issuer, "--client-id", "cairn");
  await operator("create", "staff", "--read", "*", "--provider", "company", "--claim", "groups=staff");
  await operator("create", "billing", "--append", "invoice-*", "--provider", "company", "--claim", "groups=billing");
  await ui.append("order-7", "OrderPlaced", { total: 30 });
  await ui.cairn("context", "add", "prod", "--node", ui.node);
});

/** Fills in the provider's pages. @param {import("playwright-core").Page} page @param {string} name */
async function signIn(page, name) {
  await page.getByPlaceholder("Enter any login").fill(name);
  await page.getByPlaceholder("and password").fill("any");
  await page.getByRole("button", { name: "Sign-in" }).click();
  await page.getByRole("button", { name: "Continue", exact: true }).click();
}

/** @param {string} name @param {string} [address] */
async function lookAs(name, address, consent = false) {
  await ui.browser.clearCookies();
  const page = await ui.open(address);
  // This provider issues a refresh token only with prompt=consent.
  if (consent) await page.getByLabel("Ask for consent").check();
  const request = page.waitForRequest((r) => r.url().startsWith(issuer));
  await page.getByRole("button", { name: "Continue with company" }).click();
  assert.equal(new URL((await request).url()).searchParams.has("prompt"), consent);
  await signIn(page, name);
  return page;
}

/** Runs cairn login, and has ann sign in at the address that it prints. @param {string[]} how */
async function login(...how) {
  await ui.browser.clearCookies();
  const command = spawn(process.env["CAIRN"] ?? "", ["login", "--context", "prod", ...how], { stdio: "pipe" });
  after(() => command.kill());
  const ended = once(command, "exit");
  const [line] = await once(createInterface(command.stderr), "line");
  const page = await ui.browser.newPage();
  await page.goto(/http\S+/.exec(line)?.[0] ?? assert.fail(line));
  if (how.includes("--device")) await page.getByRole("button", { name: "Continue" }).click();
  await signIn(page, "ann");
  assert.deepEqual(await ended, [0, null]);
}

test("who has no role learns why", async () => {
  const page = await lookAs("bob");
  await page.getByRole("alert").getByText("groups is choir").waitFor();
});

test("a person signs in, and stays signed in when the provider has another key", async () => {
  const page = await lookAs("ann", "#/state", true);
  await page.getByRole("row", { name: "order-7" }).waitFor();
  assert.equal(page.url(), `${ui.node}/ui/#/state`, "the address was kept, without the code");
  const other = await ui.open("#/log");
  await other.getByRole("button", { name: "Sign out company:ann@example.com" }).waitFor();

  // It is time to renew in both tabs. A second use of the refresh token would end the session.
  answer = withNewKey();
  const old = await page.evaluate(() => sessionStorage.getItem("cairn-token"));
  for (const tab of [page, other]) {
    await tab.evaluate(() => {
      const renewal = JSON.parse(sessionStorage.getItem("cairn-renewal") ?? "");
      sessionStorage.setItem("cairn-renewal", JSON.stringify({ ...renewal, at: 1 }));
    });
  }
  await Promise.all([page.reload(), other.reload()]);
  const tokens = new Set([old]);
  for (const tab of [page, other]) {
    await tab.waitForFunction((old) => sessionStorage.getItem("cairn-token") !== old, old);
    await tab.getByRole("button", { name: "Sign out company:ann@example.com" }).waitFor();
    tokens.add(await tab.evaluate(() => sessionStorage.getItem("cairn-token")));
  }
  assert.equal(tokens.size, 2, "both tabs have the same new token");

  await other.getByRole("button", { name: "Sign out" }).click();
  await page.getByRole("button", { name: "Continue with company" }).waitFor();
});

test("cairn login keeps a session in the context, and commands renew it", async () => {
  await login("--no-browser", "--consent");
  await ui.cairn("append", "invoice-1", "--type", "Sent", "--context", "prod");
  assert.equal((await ui.ask("/v1/streams/invoice-1/events")).events[0].by, "company:ann@example.com");

  answer = withNewKey();
  groups["ann"] = ["staff"];
  const file = join(home, "cairn", "contexts.json");
  const saved = JSON.parse(readFileSync(file, "utf8"));
  saved.contexts.prod.login.renew = "2000-01-01T00:00:00Z";
  writeFileSync(file, JSON.stringify(saved));
  const atOnce = [1, 2, 3].map(() => ui.cairn("token", "whoami", "--context", "prod", "-o", "json"));
  for (const who of await Promise.all(atOnce)) assert.deepEqual(JSON.parse(who).roles, ["staff"]);

  await ui.cairn("logout", "--context", "prod");
  await assert.rejects(ui.cairn("token", "whoami", "--context", "prod"), /cairn login/);
});

test("cairn login works without a browser on its machine", async () => {
  await login("--device");
  assert.match(await ui.cairn("token", "whoami", "--context", "prod"), /company:ann@example.com/);
});
