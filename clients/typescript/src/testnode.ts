// A temporary node for integration tests.
import { execFile, spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { promisify } from "node:util";
import { Cairn, type Options } from "./index.js";
import { cairnBinary } from "./testbinary.js";

/** A client with a node of its own. */
export interface TestCairn extends Cairn, AsyncDisposable {
  /** The address of the node, for the application under test. */
  readonly url: string;
  /** Closes the client, stops the node and deletes its data. `await using` calls it. */
  stop(): Promise<void>;
}

/** The node runs as long as this script, which exits when its input closes. So a killed test leaves no node behind. */
const script = 'echo "$CAIRN_NODE"; exec cat';

/**
 * Starts an empty node on a free port and returns a client for it. It runs `CAIRN_BIN`, or `cairn` from the PATH. It ignores
 * `CAIRN_NODE` and `CAIRN_TOKEN`, so a test cannot reach another cluster. `definitions` is a folder that is first applied to
 * the node with `cairn apply`.
 */
export async function startCairn({
  definitions,
  ...options
}: Pick<Options, "schemas" | "pinnedTypesOnly" | "attemptTimeout" | "retryFor"> & {
  definitions?: string | undefined;
} = {}): Promise<TestCairn> {
  const binary = await cairnBinary();
  const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith("CAIRN_")));
  const node = spawn(binary, ["dev", "--single", "--", "sh", "-c", script], {
    env,
    stdio: ["pipe", "pipe", "inherit"],
  });
  const exited = new Promise<Error>((resolve) => {
    node.on("error", resolve).on("close", (code) => resolve(new Error(`exit status ${code}`)));
  });
  const url = await Promise.race([
    exited,
    new Promise<string>((resolve) => createInterface(node.stdout).once("line", resolve)),
  ]);
  if (typeof url !== "string")
    throw new Error(`cannot start ${binary} (${url.message}): install cairn on the PATH, or set CAIRN_BIN`, {
      cause: url,
    });
  try {
    if (definitions !== undefined)
      await promisify(execFile)(binary, ["apply", "--node", url, "--file", definitions, "--yes", "-o", "text"], {
        env,
      });
    const cairn = new Cairn({ ...options, nodes: url, token: "", fixed: true });
    const stop = async () => {
      cairn.close();
      node.stdin.end();
      await exited;
    };
    return Object.assign(cairn, { url, stop, [Symbol.asyncDispose]: stop });
  } catch (error) {
    node.stdin.end();
    await exited;
    throw error;
  }
}
