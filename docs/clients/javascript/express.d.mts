// Generated from transport/javascript/express.mjs by `.ci/clients/javascript/generate`. Do not edit.
/// <reference types="node" />
/**
 * @typedef {import("node:http").IncomingMessage &
 *   { ip?: string | undefined, originalUrl: string, get(name: string): string | undefined } &
 *   { [field in "body" | "params" | "query" | "path" | "hostname" | "cookies" | "session" | "user"]?: any }} Request
 */
/** @typedef {import("node:http").ServerResponse & { locals: Record<string, any> }} Response */
/** @typedef {import("../stint.mjs").Attributes} Attributes */
/**
 * Returns Express middleware that applies `limits` to each request, or else the nodes' policies. Later handlers find
 * the decision in `res.locals.stint`.
 * @template {Request} R
 * @param {Pick<import("../stint.mjs").Client, "check">} client
 * @param {import("./options.mjs").Options<R>} options
 * @returns {(req: R, res: Response, next: (error?: unknown) => void) => void}
 */
export function rateLimit<R extends Request>(client: Pick<import("../stint.mjs").Client, "check">, options?: import("./options.mjs").Options<R>): (req: R, res: Response, next: (error?: unknown) => void) => void;
export type Request = import("node:http").IncomingMessage & {
    ip?: string | undefined;
    originalUrl: string;
    get(name: string): string | undefined;
} & { [field in "body" | "params" | "query" | "path" | "hostname" | "cookies" | "session" | "user"]?: any; };
export type Response = import("node:http").ServerResponse & {
    locals: Record<string, any>;
};
export type Attributes = import("../stint.mjs").Attributes;
