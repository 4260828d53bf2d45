// Generated from JSDoc by `.ci/clients/lint --write`. Do not edit.
/// <reference types="node" />
/**
 * Returns a hook for onRequest, preValidation or preHandler that applies the nodes' policies to each request, as
 * stint proxy does. Later hooks and handlers find the decision in `request.stint`.
 * @template {AnyRequest} R
 * @param {Pick<import("../stint.mjs").Client, "check">} client
 * @param {object} options
 * @param {string} [options.policy] the name of the policy to apply; by default, all of them
 * @param {string | string[]} [options.fallback] the limits that apply while no node can decide
 * @param {string} [options.fallbackBy] the attribute by which they count; by default, the client's address
 * @param {(request: R) => Attributes | null | undefined | Promise<Attributes | null | undefined>} [options.attributes]
 *   supplies what only the application knows, such as the user
 * @returns {(request: AnyRequest, reply: AnyReply, done: (error?: Error) => void) => void}
 */
export function rateLimit<R extends AnyRequest>(client: Pick<import("../stint.mjs").Client, "check">, { policy, attributes, fallback, fallbackBy }?: {
    policy?: string | undefined;
    fallback?: string | string[] | undefined;
    fallbackBy?: string | undefined;
    attributes?: ((request: R) => Attributes | null | undefined | Promise<Attributes | null | undefined>) | undefined;
}): (request: AnyRequest, reply: AnyReply, done: (error?: Error) => void) => void;
export type Attributes = import("../stint.mjs").Attributes;
export type AnyRequest = import("fastify").FastifyRequest<any, any, any>;
export type AnyReply = import("fastify").FastifyReply<any, any, any, any>;
declare module "fastify" {
    interface FastifyRequest {
        /** The decision, once the hook of rateLimit has run. */
        stint?: import("../stint.mjs").Decision;
    }
}
