// Generated from JSDoc by `.ci/clients/lint --write`. Do not edit.
/// <reference types="node" />
/**
 * @typedef {import("node:http").IncomingMessage &
 *   { ip?: string | undefined, originalUrl: string, get(name: string): string | undefined }} Request
 */
/** @typedef {import("node:http").ServerResponse & { locals: Record<string, unknown> }} Response */
/** @typedef {import("../stint.mjs").Attributes} Attributes */
/**
 * Returns Express middleware that applies the nodes' policies to each request, as stint proxy does. Later handlers find
 * the decision in `res.locals.stint`.
 * @template {Request} R
 * @param {Pick<import("../stint.mjs").Client, "check">} client
 * @param {object} options
 * @param {string} [options.policy] the name of the policy to apply; by default, all of them
 * @param {string | string[]} [options.fallback] the limits that apply while no node can decide
 * @param {string} [options.fallbackBy] the attribute by which they count; by default, the client's address
 * @param {(req: R) => Attributes | null | undefined | Promise<Attributes | null | undefined>} [options.attributes]
 *   supplies what only the application knows, such as the user
 * @returns {(req: R, res: Response, next: (error?: unknown) => void) => void}
 */
export function rateLimit<R extends Request>(client: Pick<import("../stint.mjs").Client, "check">, { policy, attributes, fallback, fallbackBy }?: {
    policy?: string | undefined;
    fallback?: string | string[] | undefined;
    fallbackBy?: string | undefined;
    attributes?: ((req: R) => Attributes | null | undefined | Promise<Attributes | null | undefined>) | undefined;
}): (req: R, res: Response, next: (error?: unknown) => void) => void;
export type Request = import("node:http").IncomingMessage & {
    ip?: string | undefined;
    originalUrl: string;
    get(name: string): string | undefined;
};
export type Response = import("node:http").ServerResponse & {
    locals: Record<string, unknown>;
};
export type Attributes = import("../stint.mjs").Attributes;
