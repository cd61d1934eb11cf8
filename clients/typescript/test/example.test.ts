import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { copyFile, mkdir, mkdtemp, readdir, rm, symlink } from "node:fs/promises";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { after, before, test } from "node:test";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { Cairn } from "cairn-events";
import { FaultyNodes } from "./faulty.js";

const client = fileURLToPath(new URL("..", import.meta.url));

let faulty: FaultyNodes;
let folder: string;
before(async () => {
  faulty = await FaultyNodes.start();
  folder = await mkdtemp(join(tmpdir(), "cairn-example-"));
  const modules = join(folder, "node_modules");
  const example = join(client, "../../examples/agents");
  const files = (await readdir(example)).filter((name) => /\.(ts|json)$/.test(name));
  await Promise.all(files.map((name) => copyFile(join(example, name), join(folder, name))));
  await mkdir(modules);
  await symlink(client, join(modules, "cairn-events"));
  for (const name of ["@types", "undici-types"]) await symlink(join(client, "node_modules", name), join(modules, name));
  await promisify(execFile)(join(client, "node_modules/.bin/tsc"), ["-p", folder]);
});
after(async () => {
  faulty.stop();
  await rm(folder, { recursive: true });
});

/** Runs examples/agents, approves the payment through its web page, and returns the output. */
async function story(env: Record<string, string>): Promise<string[]> {
  const program = spawn(process.execPath, [join(folder, "out/main.js")], {
    env: { ...process.env, OPENAI_API_KEY: "", ...env },
    stdio: ["ignore", "pipe", "inherit"],
  });
  const lines: string[] = [];
  for await (const line of createInterface(program.stdout)) {
    lines.push(line);
    const page = lines[0]?.match(/http:\S+/)?.[0];
    if (!line.startsWith("Press Enter")) continue;
    const headers = { "content-type": "application/json" };
    assert.equal((await fetch(`${page}/approve`, { method: "POST", headers, body: "{}" })).status, 204);
  }
  return lines;
}

test("the agents of the example plan a trip, with a model and without", { timeout: 120_000 }, async () => {
  const model = createServer(async (request, response) => {
    assert.equal(request.headers.authorization, "Bearer of the test");
    for (const content of ["A model ", "says ", "this."]) {
      response.write(`data: ${JSON.stringify({ choices: [{ delta: { content } }] })}\n\n`);
      await new Promise((resolve) => setTimeout(resolve, 300));
    }
    response.end("data: [DONE]\n\n");
  }).listen(0, "127.0.0.1");
  const { nodes } = await faulty.begin("{}");
  const address = `http://127.0.0.1:${(model.address() as AddressInfo).port}`;
  const key = { OPENAI_API_KEY: "of the test", OPENAI_BASE_URL: address };
  for (const [env, answer] of [
    [{}, "Take the train at 9:05"],
    [key, "A model says this."],
  ] as const) {
    const lines = await story({ CAIRN_NODE: nodes.join(), ...env });
    const times = (what: RegExp) => lines.filter((line) => what.test(line)).length;
    const all = lines.join("\n");
    assert.equal(times(/^(Ada|Alan) writes ".*", and is killed/), 1, all);
    assert.equal(times(new RegExp(`^(Ada|Alan): ${answer}`)), 1, all);
    assert.equal(times(/is taken: somebody was faster/), 1, all);
    assert.equal(times(/I have booked/), 2, all);
    assert.equal(times(/planner: The trip to Lisbon is paid/), 1, all);
    const [, trip] = all.match(/cairn trace (\S+)/) ?? [];
    const events = await new Cairn({ nodes }).read({ correlationId: trip }).toArray();
    assert.equal(events.filter(({ type }) => type === "TaskFinished").length, 3);
  }
  model.close();
});
