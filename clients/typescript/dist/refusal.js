// Errors of a single attempt. `Retries` converts them to the errors that applications see.
import { problemOf } from "./errors.js";
import { parse } from "./json.js";
/** A node refused the request. */
export class Refusal extends Error {
    problem;
    leader;
    /** So many milliseconds the node asks for before the next attempt. */
    wait;
    constructor(problem, header = () => undefined) {
        super(problem.message);
        this.problem = problem;
        this.leader = header("cairn-leader");
        this.wait = 1_000 * (Number(header("retry-after") ?? problem.document.retry_after) || 0);
    }
}
/**
 * The response is about a log that does not continue the known one, or this could not be found out.
 */
export class OtherLog extends Error {
    /**
     * The node did what was asked. Only nodes of the first release do that when the log is another.
     */
    done;
    constructor(cause, done) {
        super(cause.message, { cause });
        this.done = done;
    }
}
/** The response is not that of a node. */
export class BadResponse extends Error {
}
/** A shared connection broke. The client has noted already that the node failed. */
export class Broken extends Error {
}
/** Returns the error for a response that is not a success. */
export function refusalOf(node, response, text) {
    let document;
    try {
        document = parse(text);
    }
    catch {
        document = undefined; // it is a proxy's page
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
    const to = response.header("location");
    throw new BadResponse(`the server at ${node} is not a Cairn node: status ${response.status}${to ? `, redirects to ${to}` : `: ${text.slice(0, 200)}`}`);
}
