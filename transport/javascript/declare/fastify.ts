declare module "fastify" {
    interface FastifyRequest {
        /** The decision, once the hook of rateLimit has run. */
        stint?: import("../stint.mjs").Decision;
    }
}
