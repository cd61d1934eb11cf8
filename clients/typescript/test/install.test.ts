import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { copyFile, cp, mkdir, mkdtemp, readdir, readFile, rm, symlink, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { after, before, test } from "node:test";
import { promisify } from "node:util";
import { startCairn } from "cairn-events/testing";
import { FaultyNodes } from "./faulty.js";

const run = promisify(execFile);

let faulty: FaultyNodes;
let folder: string;
before(async () => {
  faulty = await FaultyNodes.start();
  folder = await mkdtemp(join(tmpdir(), "cairn-install-"));
  const {
    nodes: [node],
  } = await faulty.begin("{}");
  const tarball = await fetch(`${node}/clients/cairn-events.tgz`);
  await writeFile(join(folder, "cairn-events.tgz"), new Uint8Array(await tarball.arrayBuffer()));
  await writeFile(join(folder, "package.json"), '{"type":"module"}');
  await run("npm", ["install", "--no-audit", "--no-fund", "--offline", "./cairn-events.tgz"], { cwd: folder });
  await copyFile(new URL("readme.js", import.meta.url), join(folder, "readme.js"));
});
after(async () => {
  faulty.stop();
  await rm(folder, { recursive: true });
});

/** Runs a program in the folder, and returns what it prints. */
async function output(runtime: string, name: string, node: string): Promise<string> {
  const given = runtime.endsWith("deno") ? ["run", "--allow-all", name] : [name];
  return (await run(runtime, given, { cwd: folder, env: { ...process.env, CAIRN_NODE: node } })).stdout;
}

/** Writes a folder with the tutorial's edition and schemas, and the definitions that the README shows. */
async function writeDefinitions(): Promise<string> {
  const definitions = join(folder, "definitions");
  const readme = await readFile(new URL("../README.md", import.meta.url), "utf8");
  const files = new Map([["cairn.yaml", "edition: 2027"]]);
  for (const type of ["FundsDeposited", "FundsWithdrawn"])
    files.set(`schemas/${type}/1.yaml`, "schema: {type: object, required: [amount]}");
  for (const [, name = "", text = ""] of readme.matchAll(/```yaml\n# definitions\/(\S+)\n(.*?)```/gs))
    files.set(name, text);
  for (const [name, text] of files) {
    await mkdir(dirname(join(definitions, name)), { recursive: true });
    await writeFile(join(definitions, name), text);
  }
  return definitions;
}

test("installing the client installs no other package", async () => {
  const installed = await readdir(join(folder, "node_modules"));
  assert.deepEqual(
    installed.filter((name) => !name.startsWith(".")),
    ["cairn-events"],
  );
});

test("a project with another version of a framework can install the client", async () => {
  const project = join(folder, "older");
  await mkdir(join(project, "core"), { recursive: true });
  await writeFile(join(project, "core/package.json"), '{"name":"@langchain/core","version":"0.3.0"}');
  await writeFile(join(project, "package.json"), '{"dependencies":{"@langchain/core":"file:core"}}');
  await run("npm", ["install", "--no-audit", "--no-fund", "--offline", "../cairn-events.tgz"], { cwd: project });
});

test("a CommonJS project can require the client and resolve its types", async () => {
  const { nodes } = await faulty.begin("{}");
  const code = `const { Cairn } = require("cairn-events");
    require("cairn-events/live");
    new Cairn().append("a-1", { type: "Booked" }).then(({ version }) => console.log(String(version)));`;
  await writeFile(join(folder, "common.cjs"), code);
  assert.equal(await output("node", "common.cjs", nodes.join()), "1\n");

  // The module resolution that TypeScript 5 uses for CommonJS ignores `exports`.
  const manifest = JSON.parse(await readFile(join(folder, "node_modules/cairn-events/package.json"), "utf8"));
  const { ".": root, ...subpaths } = manifest.exports;
  assert.deepEqual([manifest.main, manifest.types], [root.default, root.types]);
  for (const path of Object.keys(subpaths))
    assert.deepEqual(manifest.typesVersions["*"][path.slice(2)], [subpaths[path].types]);
});

test("require and import return the same classes where Node.js supports it", async () => {
  const code = `import("cairn-events").then(({ Problem }) => console.log(String(Problem === require("cairn-events").Problem)));`;
  await writeFile(join(folder, "both.cjs"), code);
  assert.equal(await output("node", "both.cjs", ""), "true\n");
});

// TOOLS is a directory with the executables of Jest and TypeScript 5, which scripts/typescript.sh installs.
const tools = process.env["TOOLS"] ?? "";

test("a project with module node16 compiles, and its tests pass in Jest", { skip: !tools }, async () => {
  const project = join(folder, "commonjs");
  await cp(new URL("../test/commonjs", import.meta.url), project, { recursive: true });
  await writeFile(join(project, "package.json"), "{}");
  await run("npm", ["install", "--no-audit", "--no-fund", "--offline", "../cairn-events.tgz"], { cwd: project });
  for (const scope of ["@types", "@langchain", "@openai"])
    await symlink(new URL(`../node_modules/${scope}`, import.meta.url), join(project, "node_modules", scope));
  const flags = ["--module", "node16", "--strict", "--types", "node"];
  await run(join(tools, "tsc"), [...flags, "account.test.ts", "mixed.mts"], { cwd: project });
  await rm(join(project, "account.test.ts"));
  await run(join(tools, "jest"), [], { cwd: project });
  const adapters = `require("cairn-events/langgraph"); require("cairn-events/openai-agents");`;
  await run("node", ["--no-experimental-require-module", "-e", adapters], { cwd: project });
});

// RUNTIMES lists the installed runtimes, such as node,deno,bun.
for (const runtime of (process.env["RUNTIMES"] ?? "node").split(",")) {
  test(`a call to an unresponsive node times out in ${runtime}`, { timeout: 120_000 }, async () => {
    const { nodes } = await faulty.begin('{"faults":[{"on":"read","do":"mute","skip":1}]}');
    const code = `import { Cairn } from "cairn-events";
      const cairn = new Cairn({ attemptTimeout: 3_000, retryFor: 1_000, fixed: true });
      await cairn.position(); // the next request reuses the connection
      console.log(await cairn.position().catch((error) => error.code));
      process.exit();`;
    await writeFile(join(folder, "hanging.js"), code);
    assert.equal(await output(runtime, "hanging.js", nodes.join()), "unavailable\n");
  });

  test(`the code of the README runs with ${runtime}`, { timeout: 120_000 }, async (t) => {
    const cairn = await startCairn({ definitions: await writeDefinitions() });
    t.after(() => cairn.stop());
    await rm(join(folder, "orders.checkpoint"), { force: true });
    assert.equal(
      await output(runtime, "readme.js", cairn.url),
      "1 FundsDeposited 100\nindexed OrderPlaced\nsent 1\nError: not enough money\n",
    );
  });
}
