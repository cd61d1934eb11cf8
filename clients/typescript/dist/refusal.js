// Errors of a single attempt. `Retries` converts them to the errors that applications see.
import { problemOf } from "./errors.js";
import { parse } from "./json.js";
/** A node rejected the request. */
export class Refusal extends Error {
    problem;
    leader;
    /** The delay that the node requests before a retry, in milliseconds. */
    wait;
    constructor(problem, header = () => undefined) {
        super(problem.message);
        this.problem = problem;
        this.leader = header("cairn-leader");
        this.wait = 1_000 * (Number(header("retry-after") ?? problem.document.retry_after) || 0);
    }
}
/** The response is from an event log that is neither the one that the client knows nor restored from it. */
export class OtherLog extends Error {
    /** The node performed the write anyway, which only nodes of the first release do. */
    done;
    constructor(cause, done) {
        super(cause.message, { cause });
        this.done = done;
    }
}
/** The response is missing, malformed or not from a Cairn node. */
export class BadResponse extends Error {
}
/** A shared connection broke. The node is already marked as failed. */
export class Broken extends Error {
}
/** Returns the error for a response that is not a success. */
export function refusalOf(node, response, text) {
    let document;
    try {
        document = parse(text);
    }
    catch {
        document = undefined; // probably a proxy's error page
    }
    const problem = problemOf(document, {
        node,
        log: response.header("cairn-log") ?? "",
        position: Number(response.header("cairn-position") ?? 0),
    });
    if (problem)
        return new Refusal(problem, response.header);
    const detail = `${node} or a proxy in front of it rejected the request as too large (status ${response.status})`;
    const tooLarge = [413, 414, 431].includes(response.status) &&
        problemOf({ type: "urn:cairn:error:too-large", title: "Too large", status: 413, detail });
    if (tooLarge)
        return new Refusal(tooLarge);
    if ([502, 503, 504].includes(response.status))
        throw new BadResponse(`the proxy at ${node} got no response from a node (status ${response.status}); check that the nodes are running and that it can reach them`);
    const to = response.header("location");
    throw new BadResponse(`the server at ${node} is not a Cairn node: status ${response.status}${to ? `, redirects to ${to}` : `: ${text.slice(0, 200)}`}`);
}
