// Generated from JSDoc by `.ci/clients/lint --write`. Do not edit.
/// <reference types="node" />
/**
 * @typedef {import("node:http").IncomingMessage &
 *   { ip?: string, originalUrl: string, get(name: string): string | undefined }} Request
 */
/** @typedef {import("node:http").ServerResponse & { locals: Record<string, unknown> }} Response */
/** @typedef {import("../stint.mjs").Attributes} Attributes */
/**
 * Returns Express middleware that checks each request against the nodes' policy, and responds to a denied one as the
 * policy says. Later handlers find the decision in `res.locals.stint`.
 * @template {Request} R
 * @param {import("../stint.mjs").Client} client
 * @param {object} options
 * @param {string} [options.policy] the policy's name, if the nodes have several
 * @param {(req: R) => Attributes | Promise<Attributes>} [options.attributes] adds to or replaces method, path,
 *   host and ip
 * @returns {(req: R, res: Response, next: (error?: unknown) => void) => void}
 */
export function rateLimit<R extends Request>(client: import("../stint.mjs").Client, { policy, attributes }?: {
    policy?: string | undefined;
    attributes?: ((req: R) => Attributes | Promise<Attributes>) | undefined;
}): (req: R, res: Response, next: (error?: unknown) => void) => void;
export type Request = import("http").IncomingMessage & {
    ip?: string | undefined;
    originalUrl: string;
    get(name: string): string | undefined;
};
export type Response = import("node:http").ServerResponse & {
    locals: Record<string, unknown>;
};
export type Attributes = import("../stint.mjs").Attributes;
