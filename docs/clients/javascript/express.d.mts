// Generated from JSDoc by `.ci/clients/lint --write`. Do not edit.
/// <reference types="node" />
/**
 * Returns Express middleware that applies the nodes' policies to each request, as stint proxy does. Later handlers find
 * the decision in `res.locals.stint`.
 * @template {Request} R
 * @param {Pick<import("../stint.mjs").Client, "check">} client
 * @param {object} options
 * @param {string} [options.policy] the name of the policy to apply; by default, all of them
 * @param {(req: R) => Attributes | Promise<Attributes>} [options.attributes] takes precedence over what the policy reads
 *   from the request
 * @returns {(req: R, res: Response, next: (error?: unknown) => void) => void}
 */
export function rateLimit<R extends Request>(client: Pick<import("../stint.mjs").Client, "check">, { policy, attributes }?: {
    policy?: string | undefined;
    attributes?: ((req: R) => Attributes | Promise<Attributes>) | undefined;
}): (req: R, res: Response, next: (error?: unknown) => void) => void;
export type Request = import("node:http").IncomingMessage & {
    ip?: string;
    originalUrl: string;
    get(name: string): string | undefined;
};
export type Response = import("node:http").ServerResponse & {
    locals: Record<string, unknown>;
};
export type Attributes = import("../stint.mjs").Attributes;
