// The client for Node.js, Deno and Bun.
import { readFileSync } from "node:fs";
import { open, readFile, realpath, rename } from "node:fs/promises";
import { dirname } from "node:path";
import { Client } from "./cairn.js";
import { NodeTransport } from "./node.js";
export * from "./exports.js";
const platform = {
    defaults: () => {
        const { CAIRN_NODE, CAIRN_TOKEN, CAIRN_CA } = process.env;
        const local = ["http://127.0.0.1:7070", "http://127.0.0.1:7010", "http://127.0.0.1:7020", "http://127.0.0.1:7030"];
        return {
            nodes: CAIRN_NODE?.split(/[ ,]+/).filter(Boolean) ?? local,
            token: CAIRN_TOKEN?.trim(),
            ca: CAIRN_CA ? readFileSync(CAIRN_CA, "utf8") : undefined,
        };
    },
    transport: (ca) => new NodeTransport(ca),
    checkpoint: (name) => new CheckpointFile(name),
};
/**
 * A client of one cluster, such as `new Cairn("http://127.0.0.1:7010")`. Options default to CAIRN_NODE, CAIRN_TOKEN and
 * CAIRN_CA. `Events` is the type of the events that appends accept.
 */
export class Cairn extends Client {
    constructor(options) {
        super(platform, options);
    }
}
/** A file that contains `position@log`. It is replaced atomically, so a crash leaves the old or the new checkpoint. */
class CheckpointFile {
    #name;
    constructor(name) {
        this.#name = name;
    }
    async load() {
        const text = await readFile(this.#name, "utf8").catch((error) => {
            if (error.code === "ENOENT")
                return undefined;
            throw error;
        });
        const place = text?.trim();
        if (place !== undefined && !/^\d+@.+$/.test(place))
            throw new Error(`${this.#name} has no checkpoint of the form position@log`);
        return place;
    }
    async save(place) {
        const name = await realpath(this.#name).catch(() => this.#name); // replace the file, not a link to it
        const next = `${name}.${process.pid}.tmp`;
        const file = await open(next, "w");
        try {
            await file.writeFile(`${place}\n`);
            await file.sync();
        }
        finally {
            await file.close();
        }
        await rename(next, name);
        const folder = await open(dirname(name));
        await folder.sync().finally(() => folder.close()); // makes the rename durable
    }
}
