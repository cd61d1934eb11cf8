import type { Request, Response, Transport } from "./transport.js";

/** The transport for browsers. */
export class FetchTransport implements Transport {
  readonly few = true;

  async send(node: string, { method, path, headers, body, signal }: Request): Promise<Response> {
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
  async visible(hide: () => void): Promise<void> {
    const page = globalThis.document as Document | undefined; // undefined in web workers
    while (page?.hidden) {
      await new Promise((resolve) => page.addEventListener("visibilitychange", resolve, { once: true }));
    }
    page?.addEventListener("visibilitychange", hide, { once: true });
  }

  close(): void {}
}

/** Yields the chunks of a body. Some browsers cannot iterate over a ReadableStream. */
async function* pieces(response: globalThis.Response): AsyncGenerator<string, void, void> {
  const reader = response.body?.getReader();
  const decoder = new TextDecoder();
  try {
    for (let read = await reader?.read(); read && !read.done; read = await reader?.read()) {
      yield decoder.decode(read.value, { stream: true });
    }
  } finally {
    await reader?.cancel().catch(() => undefined); // frees the connection if the caller stops early
  }
}
