import { type ChildProcess, spawn } from "node:child_process";
import { createInterface } from "node:readline";

const root = new URL("../../../", import.meta.url);

/** Controls the proxy of the shared cases: an in-memory node behind two addresses that inject faults. */
export class FaultyNodes {
  readonly #process: ChildProcess;
  readonly #address: string;

  private constructor(process: ChildProcess, address: string) {
    this.#process = process;
    this.#address = address;
  }

  static async start(): Promise<FaultyNodes> {
    const program = process.env["CASES_PROXY"];
    const child = program
      ? spawn(program, { stdio: ["pipe", "pipe", "inherit"] })
      : spawn("go", ["run", "./clients/cases/proxy"], { cwd: root, stdio: ["pipe", "pipe", "inherit"] });
    for await (const line of createInterface(child.stdout)) return new FaultyNodes(child, line);
    throw new Error("the proxy of the cases has ended");
  }

  /** Sends a control request. The response is not parsed, so large integers stay exact. */
  async ask(path: "/begin" | "/do" | "/generated", body: string): Promise<string> {
    const response = await fetch(this.#address + path, { method: "POST", body });
    const text = await response.text();
    if (!response.ok) throw new Error(text);
    return text;
  }

  /** Starts an empty log with the faults of a case, and returns the client's options. */
  async begin(one: string): Promise<{ nodes: string[]; ca?: string; token?: string }> {
    return JSON.parse(await this.ask("/begin", one));
  }

  stop(): void {
    this.#process.stdin?.end();
  }
}
