// Generated from transport/javascript/fastify.mjs by `.ci/clients/javascript/generate`. Do not edit.
/// <reference types="node" />
/**
 * Returns a hook for onRequest, preValidation or preHandler that applies `limits` to each request, or else the
 * nodes' policies. Later hooks and handlers find the decision in `request.stint`.
 * @template {AnyRequest} R
 * @param {Pick<import("./stint.cjs").Client, "check">} client
 * @param {import("./options.cjs").Options<R>} options
 * @returns {(request: AnyRequest, reply: AnyReply, done: (error?: Error) => void) => void}
 */
export function rateLimit<R extends AnyRequest>(client: Pick<import("./stint.cjs").Client, "check">, options?: import("./options.cjs").Options<R>): (request: AnyRequest, reply: AnyReply, done: (error?: Error) => void) => void;
export type Attributes = import("./stint.cjs").Attributes;
export type AnyRequest = import("fastify").FastifyRequest<any, any, any>;
export type AnyReply = import("fastify").FastifyReply<any, any, any, any>;
declare module "fastify" {
    interface FastifyRequest {
        /** The decision, once the hook of rateLimit has run. */
        stint?: import("./stint.cjs").Decision;
    }
}
