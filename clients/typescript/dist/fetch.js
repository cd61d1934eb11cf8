/** The transport for browsers. */
export class FetchTransport {
    few = true;
    async send(node, { method, path, headers, body, signal }) {
        const response = await fetch(node + path, {
            method,
            headers,
            signal,
            cache: "no-store",
            ...(body !== undefined && { body }),
        });
        return {
            status: response.status,
            header: (name) => response.headers.get(name) ?? undefined,
            pieces: pieces(response),
        };
    }
    /** All tabs share a few connections per origin, so a hidden page releases its own. */
    async visible(hide) {
        const page = globalThis.document; // undefined in web workers
        while (page?.hidden) {
            await new Promise((resolve) => page.addEventListener("visibilitychange", resolve, { once: true }));
        }
        page?.addEventListener("visibilitychange", hide, { once: true });
    }
    close() { }
}
/** Yields the chunks of a body. Some browsers cannot iterate over a ReadableStream. */
async function* pieces(response) {
    const reader = response.body?.getReader();
    const decoder = new TextDecoder();
    try {
        for (let read = await reader?.read(); read && !read.done; read = await reader?.read()) {
            yield decoder.decode(read.value, { stream: true });
        }
    }
    finally {
        await reader?.cancel().catch(() => undefined); // frees the connection if the caller stops early
    }
}
