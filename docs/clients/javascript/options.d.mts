// Generated from transport/javascript/options.mjs by `.ci/clients/javascript/generate`. Do not edit.
/// <reference types="node" />
/**
 * Takes `limit` for `limits`, unless other options show that it may be a part of the program's whole configuration.
 * @template {object} O
 * @template L
 * @param {O} options
 * @param {(options: O) => L} createLimits
 * @returns {L | undefined}
 */
export function misspelledLimits<O extends object, L>(options: O, createLimits: (options: O) => L): L | undefined;
/**
 * Says whether the middleware applies `limits` instead of the nodes' policies.
 * @param {Record<string, any>} options
 */
export function usesLimits(options: Record<string, any>): boolean;
/**
 * Throws a TypeError for an unknown option beside `limits`. Without `limits`, the middleware applies the nodes' policies,
 * and it only warns, because a program may pass its whole configuration.
 * @param {object} options
 */
export function validateOptions(options: object): void;
export type MaybeAttributes = import("../stint.mjs").Attributes | null | undefined;
export type MaybeValue = import("../stint.mjs").Value | null | undefined;
export type Options<R> = {
    /**
     * one or more rates, such as "5/1m"; without it, the nodes' policies apply
     */
    limits?: string | readonly string[] | undefined;
    /**
     * returns who is counted under `limits`; by default, and
     * for undefined, the client's address
     */
    key?: ((request: R) => MaybeValue | Promise<MaybeValue>) | undefined;
    /**
     * limits with the same name count together; by default, each route counts alone
     */
    name?: string | undefined;
    /**
     * exempts a request from `limits` if it returns true, or a promise
     * of that. It gets the response only in Express and Fastify.
     */
    skip?: ((request: R, response: any) => unknown) | undefined;
    /**
     * the name of the policy to apply; by default, all of them
     */
    policy?: string | undefined;
    /**
     * supplies the policy with what only the
     * application knows, such as the user
     */
    attributes?: ((request: R) => MaybeAttributes | Promise<MaybeAttributes>) | undefined;
    /**
     * the limits that replace the policy while no node can decide
     */
    fallback?: string | readonly string[] | undefined;
    /**
     * the attribute by which they count; by default, the policy's key or the client's address
     */
    fallbackBy?: string | undefined;
};
