// Generated from transport/javascript/websocket.mjs by `.ci/clients/javascript/generate`. Do not edit.
/// <reference types="node" />
/**
 * Returns a function that applies `limits` or the nodes' policies to a handshake. Call it in the server's "upgrade" listener.
 * If the handshake may proceed, it returns the decision, and concurrency slots are held until the socket closes.
 * Otherwise it responds, closes the socket and returns undefined.
 * @template {import("node:http").IncomingMessage} R
 * @param {Pick<import("../stint.mjs").Client, "check">} client
 * @param {import("./options.mjs").Options<R>} options
 * @returns {(req: R, socket: import("node:stream").Duplex) => Promise<import("../stint.mjs").Decision | undefined>}
 */
export function rateLimit<R extends import("node:http").IncomingMessage>(client: Pick<import("../stint.mjs").Client, "check">, options?: import("./options.mjs").Options<R>): (req: R, socket: import("node:stream").Duplex) => Promise<import("../stint.mjs").Decision | undefined>;
export type Attributes = import("../stint.mjs").Attributes;
