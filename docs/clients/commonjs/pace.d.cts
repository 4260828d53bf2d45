// Generated from transport/javascript/pace.mjs by `.ci/clients/javascript/generate`. Do not edit.
/// <reference types="node" />
/**
 * @typedef {object} Pacing
 * @property {number} [wait] the longest wait for a turn or for the API's Retry-After, in milliseconds
 * @property {number} [attempts] the most attempts of a request, including the first; 1 leaves the retries to an SDK
 * @property {typeof fetch} [fetch] sends the requests; by default, the global fetch
 */
/**
 * Returns a fetch whose requests wait for their turn under the limits of a key. It rejects with Denied if that comes too
 * late. If the API throttles a request, it pauses the key for all workers, and retries. Other options, such as hits or
 * tenant, are sent as fields of the check.
 * @param {Pick<import("./stint.cjs").Client, "allow" | "pause">} client
 * @param {import("./stint.cjs").Value} key
 * @param {string | readonly string[]} limits
 * @param {Pacing & Pick<import("./stint.cjs").CheckFields, "hits" | "tenant" | "weight">} options
 * @returns {typeof fetch}
 */
export function pacedFetch(client: Pick<import("./stint.cjs").Client, "allow" | "pause">, key: import("./stint.cjs").Value, limits: string | readonly string[], { wait, attempts, fetch: send, ...more }?: Pacing & Pick<import("./stint.cjs").CheckFields, "hits" | "tenant" | "weight">): typeof fetch;
export type Pacing = {
    /**
     * the longest wait for a turn or for the API's Retry-After, in milliseconds
     */
    wait?: number | undefined;
    /**
     * the most attempts of a request, including the first; 1 leaves the retries to an SDK
     */
    attempts?: number | undefined;
    /**
     * sends the requests; by default, the global fetch
     */
    fetch?: typeof fetch | undefined;
};
