// Generated from JSDoc by `.ci/clients/lint --write`. Do not edit.
/// <reference types="node" />
/** @typedef {import("../stint.mjs").Attributes} Attributes */
/**
 * Returns a function that applies the nodes' policies to a handshake. Call it in the server's "upgrade" listener.
 * If the handshake may proceed, it returns the decision, and concurrency slots are held until the socket closes.
 * Otherwise it responds, closes the socket and returns undefined.
 * @template {import("node:http").IncomingMessage} R
 * @param {Pick<import("../stint.mjs").Client, "check">} client
 * @param {object} options
 * @param {string} [options.policy] the name of the policy to apply; by default, all of them
 * @param {string | string[]} [options.fallback] the limits that apply while no node can decide
 * @param {string} [options.fallbackBy] the attribute by which they count; by default, the client's address
 * @param {(req: R) => Attributes | null | undefined | Promise<Attributes | null | undefined>} [options.attributes]
 *   supplies what only the application knows, such as the user
 * @returns {(req: R, socket: import("node:stream").Duplex) => Promise<import("../stint.mjs").Decision | undefined>}
 */
export function rateLimit<R extends import("node:http").IncomingMessage>(client: Pick<import("../stint.mjs").Client, "check">, { policy, attributes, fallback, fallbackBy }?: {
    policy?: string | undefined;
    fallback?: string | string[] | undefined;
    fallbackBy?: string | undefined;
    attributes?: ((req: R) => Attributes | null | undefined | Promise<Attributes | null | undefined>) | undefined;
}): (req: R, socket: import("node:stream").Duplex) => Promise<import("../stint.mjs").Decision | undefined>;
export type Attributes = import("../stint.mjs").Attributes;
