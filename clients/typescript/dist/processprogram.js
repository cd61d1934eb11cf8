import { parse, stringify } from "./json.js";
import { cairnBinary } from "./testbinary.js";
/**
 * A `cairn process test` child process, which responds to each JSON line with one line. It starts on the first request.
 */
export class Program {
    #child;
    /** Pending requests, oldest first. The child keeps Node.js alive only while there are some. */
    #open = [];
    #held = true;
    #ended;
    async ask(request) {
        const line = `${stringify(request)}\n`;
        if (this.#ended)
            throw this.#ended;
        this.#child ??= this.#start();
        const child = await this.#child;
        if (this.#ended)
            throw this.#ended;
        const answer = new Promise((resolve, reject) => this.#open.push({ resolve, reject }));
        this.#hold(child);
        child.stdin.write(line);
        return parse(await answer.finally(() => this.#hold(child)));
    }
    /** The child exits when its input closes. */
    close() {
        this.#ended ??= new Error("the ProcessTest is closed");
        this.#child?.then(({ stdin }) => stdin.end()).catch(() => undefined); // `ask` reports a failed start
    }
    #hold(child) {
        const needed = this.#open.length > 0;
        if (needed === this.#held)
            return; // Bun counts ref() and unref() calls, so they must stay balanced
        this.#held = needed;
        for (const handle of [child, child.stdin, child.stdout, child.stderr])
            if (needed)
                handle.ref?.();
            else
                handle.unref?.();
    }
    async #start() {
        if (!globalThis.process?.versions)
            throw new Error("ProcessTest starts a program: run it in Node.js, Deno or Bun");
        const module = ["node", "child_process"].join(":"); // hides the import from browser bundlers
        const { spawn } = await import(
        /* webpackIgnore: true */ /* @vite-ignore */ module);
        const program = await cairnBinary();
        const child = spawn(program, ["process", "test"]);
        const end = (what) => {
            const advice = "It needs cairn 0.4 or later: put that on the PATH, or set CAIRN_BIN to its path";
            this.#ended ??= new Error(`ProcessTest runs '${program} process test', which ${what}. ${advice}`);
            for (const { reject } of this.#open.splice(0))
                reject(this.#ended);
        };
        let said = "";
        child.on("close", (code, signal) => end(`has ended (${said.trim().slice(0, 1_000) || signal || `code ${code}`})`));
        await new Promise((resolve) => {
            child.on("spawn", resolve).on("error", (error) => resolve(end(`could not be started (${error.message})`)));
        });
        if (!child.pid)
            throw this.#ended;
        let begun = "";
        child.stdout.setEncoding("utf8").on("data", (piece) => {
            const lines = piece.split("\n");
            lines[0] = begun + lines[0];
            begun = lines.pop() ?? "";
            for (const line of lines)
                this.#open.shift()?.resolve(line);
        });
        child.stderr.setEncoding("utf8").on("data", (piece) => {
            said += piece;
        });
        child.stdin.on("error", () => undefined); // the close handler reports a better error
        return child;
    }
}
