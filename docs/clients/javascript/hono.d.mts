// Generated from transport/javascript/hono.mjs by `.ci/clients/javascript/generate`. Do not edit.
/// <reference types="node" />
/** @typedef {import("../stint.mjs").Attributes} Attributes */
/**
 * Returns Hono middleware that applies `limits` to each request, or else the nodes' policies. Later handlers find the
 * decision in `c.get("stint")`.
 * @template {import("hono").Env} [E=any]
 * @param {Pick<import("../stint.mjs").Client, "check">} client
 * @param {import("./options.mjs").Options<import("hono").Context<E>>} options
 * @returns {import("hono").MiddlewareHandler<E>}
 */
export function rateLimit<E extends import("hono").Env = any>(client: Pick<import("../stint.mjs").Client, "check">, options?: import("./options.mjs").Options<import("hono").Context<E>>): import("hono").MiddlewareHandler<E>;
export type Attributes = import("../stint.mjs").Attributes;
declare module "hono" {
    interface ContextVariableMap {
        /** The decision, once the middleware of rateLimit has run. */
        stint: import("../stint.mjs").Decision;
    }
}
