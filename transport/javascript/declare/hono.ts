declare module "hono" {
    interface ContextVariableMap {
        /** The decision, once the middleware of rateLimit has run. */
        stint: import("../stint.mjs").Decision;
    }
}
