/** No connection was established, so the node cannot have received the request. */
export class NotSent extends Error {
}
