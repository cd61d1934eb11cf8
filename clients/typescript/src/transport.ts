/** A request to one node. */
export interface Request {
  readonly method: string;
  /** Path and query. */
  readonly path: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body?: string | undefined;
  /** Ends the request, and the response while it is read. */
  readonly signal: AbortSignal;
  /** The process may end without the response. */
  readonly background?: boolean | undefined;
}

/** The response, as soon as its header is there. */
export interface Response {
  readonly status: number;
  header(name: string): string | undefined;
  /** The body, in pieces as they arrive. */
  readonly pieces: AsyncIterable<string>;
  /** Reads the whole body instead, with less work. It calls `arrived` after each piece. */
  text?(arrived: () => void): Promise<string>;
}

/** A request whose body goes on while the response is read. */
export interface Exchange extends Response {
  /** Adds to the body. */
  write(text: string): void;
  /** Says whether the process has to wait for the response. */
  hold(needed: boolean): void;
}

/** How requests reach the nodes: it depends on where the program runs. */
export interface Transport {
  /** It has only a few connections to a node, so that loops that follow events must share them. */
  readonly few?: boolean;
  send(node: string, request: Request): Promise<Response>;
  /** Opens an exchange. Without it, appends made at the same time are sent in batches. */
  exchange?(node: string, request: Request): Promise<Exchange>;
  /** Resolves when the web page can be seen, and calls `hide` when it no longer can. */
  visible?(hide: () => void): Promise<void>;
  /** Returns what an error says of the proxy that the environment names for a node; "" = there is none. */
  proxyNote?(node: string): string;
  /** Closes idle connections. */
  close(): void;
}

/** There was no connection, so the node has not received the request. */
export class NotSent extends Error {}
