// Generated from JSDoc by `.ci/clients/lint --write`. Do not edit.
/// <reference types="node" />
/** @typedef {import("./stint.cjs").Attributes} Attributes */
/**
 * Returns Hono middleware that applies the nodes' policies to each request, as stint proxy does. Later handlers find the
 * decision in `c.get("stint")`.
 * @template {import("hono").Env} [E=any]
 * @param {Pick<import("./stint.cjs").Client, "check">} client
 * @param {object} options
 * @param {string} [options.policy] the name of the policy to apply; by default, all of them
 * @param {string | string[]} [options.fallback] the limits that apply while no node can decide
 * @param {string} [options.fallbackBy] the attribute by which they count; by default, the client's address
 * @param {(c: import("hono").Context<E>) => Attributes | null | undefined | Promise<Attributes | null | undefined>}
 *   [options.attributes] supplies what only the application knows, such as the user
 * @returns {import("hono").MiddlewareHandler<E>}
 */
export function rateLimit<E extends import("hono").Env = any>(client: Pick<import("./stint.cjs").Client, "check">, { policy, attributes, fallback, fallbackBy }?: {
    policy?: string | undefined;
    fallback?: string | string[] | undefined;
    fallbackBy?: string | undefined;
    attributes?: ((c: import("hono").Context<E>) => Attributes | null | undefined | Promise<Attributes | null | undefined>) | undefined;
}): import("hono").MiddlewareHandler<E>;
export type Attributes = import("./stint.cjs").Attributes;
declare module "hono" {
    interface ContextVariableMap {
        /** The decision, once the middleware of rateLimit has run. */
        stint: import("./stint.cjs").Decision;
    }
}
