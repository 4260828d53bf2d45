// Generated from JSDoc by `.ci/clients/lint --write`. Do not edit.
/// <reference types="node" />
/** @typedef {Record<string, string | null | undefined>} Attributes */
/**
 * @typedef {object} CheckFields the optional fields of a check by key
 * @property {number} [hits] the hits to spend: 0 is a peek, and a negative number is a refund
 * @property {string} [id] an idempotency key: checks with the same id count once
 * @property {string} [value] the value that a `distinct` limit counts
 * @property {boolean | string} [receipt] true requests a receipt; with negative hits, the receipt to refund
 * @property {boolean} [charge] spends the hits even if they exceed the limits
 * @property {boolean} [reserve]
 * @property {boolean} [settle]
 * @property {boolean} [renew]
 */
/**
 * A check in the API's format. It has either a key and limits, or attributes.
 * @typedef {CheckFields & { key?: string, limits?: string[], attributes?: Attributes, policy?: string, render?: boolean }} Check
 */
/** The result of one check. If no limit applied, for example because no node responded, the numbers are 0. */
export class Decision {
    /** @param {Partial<Decision>} fields */
    constructor(fields: Partial<Decision>);
    allowed: boolean;
    /** The source of the decision, such as "holder", or "unavailable" if no node decided. */
    via: string;
    limit: number;
    remaining: number;
    reset_ms: number;
    retry_ms: number;
    /** The deciding limit. */
    by: string;
    /** The deciding rule of a policy. */
    rule: string;
    current: number;
    /** True if retrying cannot succeed. */
    never: boolean;
    /** True if the id was already counted. */
    repeat: boolean;
    settled: boolean;
    /** Why no node responded, or why the check is invalid. */
    error: string;
    /** @type {string[]} */
    shadow: string[];
    receipt: string;
    status: number;
    /** @type {Record<string, string>} */
    headers: Record<string, string>;
    body: string;
    /** Seconds for the Retry-After header: at least 1, or 0 if the check is allowed or can never pass. */
    get retryAfter(): number;
    /**
     * Returns the status, headers and body of a denial response. With render: true, they are the policy's.
     * @returns {{ status: number, headers: Record<string, string>, body: string }}
     */
    answer(): {
        status: number;
        headers: Record<string, string>;
        body: string;
    };
}
/** Thrown by Client.acquire if the limits do not allow the job to start. */
export class Denied extends Error {
    /** @param {Decision} decision */
    constructor(decision: Decision);
    decision: Decision;
}
/** Sends checks to the nodes of one cluster. */
export class Client {
    /**
     * @param {string[]} addresses HOST:PORT of some or all nodes, or https://HOST:PORT for TLS
     * @param {object} options
     * @param {string} [options.token] the token to send, if the nodes require one
     * @param {number} [options.timeout] the total time for a request in milliseconds, including failover
     * @param {"allow" | "deny"} [options.onError] the decision if no node responds: fail open or fail closed
     * @param {import("node:https").AgentOptions} [options.tls] TLS options, such as { ca } if Node.js does not trust the nodes' CA
     */
    constructor(addresses: string[], { token, timeout, onError, tls }?: {
        token?: string | undefined;
        timeout?: number | undefined;
        onError?: "allow" | "deny" | undefined;
        tls?: https.AgentOptions | undefined;
    });
    /**
     * Spends hits under all limits or none. Retries a denial for up to `wait` ms.
     * Other options are sent as fields of the check.
     * @param {string} key
     * @param {string | string[]} limits
     * @param {CheckFields & { wait?: number }} options
     */
    allow(key: string, limits: string | string[], { wait, ...more }?: CheckFields & {
        wait?: number;
    }): Promise<Decision>;
    /**
     * Checks a request against the nodes' policy, given its method, path, host, ip and other attributes.
     * @param {Attributes} attributes
     * @param {{ policy?: string, render?: boolean, hits?: number, wait?: number }} options
     */
    check(attributes: Attributes, { wait, ...more }?: {
        policy?: string;
        render?: boolean;
        hits?: number;
        wait?: number;
    }): Promise<Decision>;
    /**
     * Starts a job by reserving hits, or a slot under a limit such as "20 concurrent max=5m".
     * Throws Denied if the limits do not allow it within `wait` ms.
     * @param {string} key
     * @param {string | string[]} limits
     * @param {{ hits?: number, wait?: number }} options
     */
    acquire(key: string, limits: string | string[], { hits, wait }?: {
        hits?: number;
        wait?: number;
    }): Promise<Job>;
    /**
     * Sends up to 1000 checks in the API's format. If one is invalid, throws a TypeError and spends nothing.
     * @param {Check[]} checks
     * @returns {Promise<Decision[]>}
     */
    batch(checks: Check[]): Promise<Decision[]>;
    #private;
}
/** A running job, returned by Client.acquire. End it by calling settle(). */
export class Job {
    /**
     * @param {() => Promise<Decision>} renew
     * @param {(cost?: number) => Promise<Decision>} settle
     * @param {string[]} limits
     * @param {Decision} decision
     */
    constructor(renew: () => Promise<Decision>, settle: (cost?: number) => Promise<Decision>, limits: string[], decision: Decision);
    decision: Decision;
    /** Aborted if the job's slot has expired and another job may hold it. Stop the work when that happens. */
    signal: AbortSignal;
    /**
     * Reports the actual cost in hits and releases the slot. The cost defaults to the reserved amount. If no node
     * responds, the client retries for a minute.
     * @param {number} [cost]
     */
    settle(cost?: number | undefined): Promise<Decision>;
    #private;
}
export type Attributes = Record<string, string | null | undefined>;
/**
 * the optional fields of a check by key
 */
export type CheckFields = {
    /**
     * the hits to spend: 0 is a peek, and a negative number is a refund
     */
    hits?: number | undefined;
    /**
     * an idempotency key: checks with the same id count once
     */
    id?: string | undefined;
    /**
     * the value that a `distinct` limit counts
     */
    value?: string | undefined;
    /**
     * true requests a receipt; with negative hits, the receipt to refund
     */
    receipt?: string | boolean | undefined;
    /**
     * spends the hits even if they exceed the limits
     */
    charge?: boolean | undefined;
    reserve?: boolean | undefined;
    settle?: boolean | undefined;
    renew?: boolean | undefined;
};
/**
 * A check in the API's format. It has either a key and limits, or attributes.
 */
export type Check = CheckFields & {
    key?: string;
    limits?: string[];
    attributes?: Attributes;
    policy?: string;
    render?: boolean;
};
import https from "node:https";
