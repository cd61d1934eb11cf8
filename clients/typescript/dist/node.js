// The transport for Node.js, Deno and Bun. Unlike fetch, these modules support a private CA and Unix sockets.
import * as http from "node:http";
import * as http2 from "node:http2";
import * as https from "node:https";
import * as net from "node:net";
import { abortable, untilAborted } from "./attempt.js";
import { NotSent } from "./transport.js";
export class NodeTransport {
    #ca;
    #plain = new http.Agent({ keepAlive: true });
    #secure;
    /** `ca` has the trusted CA certificates in PEM format. By default, the runtime's are used. */
    constructor(ca) {
        this.#ca = ca;
        this.#secure = new https.Agent({ keepAlive: true, ...(ca && { ca }) });
    }
    send(node, { method, path, headers, body, signal, background }) {
        const { url, socketPath } = target(node);
        const secure = url.startsWith("https:");
        const options = {
            method,
            headers,
            signal,
            agent: secure ? this.#secure : this.#plain,
            ...(socketPath && { socketPath }),
        };
        const responded = new Promise((resolve, reject) => {
            let connecting;
            const request = (secure ? https : http).request(url + path, options, (response) => {
                response.setEncoding("utf8");
                const header = (name) => response.headers[name]?.toString();
                const text = (arrived) => abortable(textOf(response, arrived), signal);
                resolve({ status: response.statusCode ?? 0, header, pieces: untilAborted(response, signal), text });
            });
            request.once("socket", (socket) => {
                if (background)
                    socket.unref();
                if (!socket.connecting)
                    return;
                connecting = socket;
                socket.once(secure ? "secureConnect" : "connect", () => {
                    connecting = undefined;
                });
            });
            // The request cannot have been sent before its socket was connected.
            request.on("error", (error) => {
                const sent = request.socket && !connecting;
                reject(sent ? error : new NotSent(error.message, { cause: error }));
            });
            // With a string body, Node.js would encode the headers as UTF-8, although they are already encoded.
            request.end(body && Buffer.from(body));
        });
        // Deno ignores the signal on a reused connection.
        return abortable(responded, signal);
    }
    /** Uses HTTP/2, because the response must stream while the request is still open. */
    exchange(node, { method, path, headers, signal }) {
        const { url, socketPath } = target(node);
        const responded = new Promise((resolve, reject) => {
            signal.throwIfAborted();
            const session = http2.connect(url, {
                ...(this.#ca && { ca: this.#ca }),
                ...(socketPath && { createConnection: () => net.connect(socketPath) }),
            });
            signal.addEventListener("abort", () => session.destroy(), { once: true });
            session.on("error", reject);
            const stream = session.request({
                ":method": method,
                ":path": new URL(url + path).pathname + new URL(url + path).search,
                ...headers,
            });
            stream.setEncoding("utf8");
            stream.on("error", reject);
            stream.once("close", () => session.close());
            stream.once("response", (answer) => {
                resolve({
                    status: answer[":status"] ?? 0,
                    header: (name) => answer[name]?.toString(),
                    pieces: untilAborted(stream, signal),
                    write: (text) => void stream.write(text),
                    hold: (needed) => (needed ? session.ref() : session.unref()),
                });
            });
        });
        return abortable(responded, signal);
    }
    proxyNote(node) {
        const { protocol, hostname, host } = new URL(target(node).url);
        const variable = (name) => process.env[name] || process.env[name.toLowerCase()] || "";
        const name = protocol === "https:" ? "HTTPS_PROXY" : "HTTP_PROXY";
        const exempt = variable("NO_PROXY")
            .split(/[ ,]+/)
            .map((entry) => entry.replace(/^\*?\./, ""))
            .some((entry) => entry === "*" || entry === host || `.${hostname}`.endsWith(`.${entry}`));
        if (!variable(name) || exempt || /^(localhost|127\.[\d.]+|\[::1\])$/.test(hostname))
            return "";
        const proxy = variable(name).replace(/^.*(@|:\/\/)|\/$/g, ""); // removes credentials
        const direct = !("Bun" in globalThis || "Deno" in globalThis); // these may use the proxy
        return `; ${name} names the proxy ${proxy}${direct ? ", but this client connects directly" : ""}`;
    }
    renew() {
        for (const agent of [this.#plain, this.#secure])
            for (const socket of Object.values(agent.freeSockets ?? {}).flat())
                socket?.destroy();
    }
    close() {
        this.#plain.destroy();
        this.#secure.destroy();
    }
}
/** Reads a whole body. Listeners are much cheaper than an async iterator. */
function textOf(response, arrived) {
    return new Promise((resolve, reject) => {
        let text = "";
        const broken = () => reject(response.errored ?? new Error("the connection closed before the response was complete"));
        if (response.destroyed)
            return broken();
        response.on("data", (piece) => {
            text += piece;
            arrived();
        });
        response.on("end", () => resolve(text));
        response.on("error", reject);
        response.on("close", () => response.readableEnded || broken());
    });
}
function target(node) {
    return node.startsWith("unix:") ? { url: "http://localhost", socketPath: node.slice("unix:".length) } : { url: node };
}
