// Generated from transport/javascript/core by `.ci/clients/javascript/generate`. Do not edit.
/// <reference types="node" />
/** The result of one check. If no limit applied, for example because no node responded, the numbers are 0. */
export class Decision {
    /** @param {Partial<Decision>} fields */
    constructor(fields: Partial<Decision>);
    allowed: boolean;
    /** The source of the decision, such as "holder". If no node decided, it is "unavailable" or "local". */
    via: string;
    limit: number;
    remaining: number;
    reset_ms: number;
    retry_ms: number;
    waited_ms: number;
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
    /** True if the key is paused. */
    paused: boolean;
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
/** Thrown by Client.acquire and by pacedFetch if the limits do not allow a job or a request to start. */
export class Denied extends Error {
    /** @param {Decision} decision */
    constructor(decision: Decision);
    decision: Decision;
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
    settle(cost?: number): Promise<Decision>;
    #private;
}
/** Sends checks to the nodes of one cluster. Concurrent checks share requests, and a denial is cached for up to a second. */
export class Client {
    /**
     * @param {string | readonly string[] | undefined} addresses a URL such as stint://10.0.0.1:7070,10.0.0.2:7070 or memory://,
     *   or a list of HOST:PORT and https://HOST:PORT. It throws for undefined, as from a missing environment variable.
     * @param {object} options they take precedence over those in the URL
     * @param {string} [options.token] the token to send, if the nodes require one
     * @param {number} [options.timeout] the total time for a request in milliseconds, including failover; by default, 1000
     * @param {"allow" | "deny" | "local"} [options.onError] the decision if no node responds: fail open, fail closed, or local.
     *   By default it fails open, except that middleware follows a policy's failure_mode.
     * @param {number} [options.instances] how many processes share the limits; with "local", each enforces its share by itself
     * @param {import("node:https").AgentOptions} [options.tls] TLS options, such as { ca } if Node.js does not trust the nodes' CA
     * @param {(headers: Record<string, string>) => unknown} [options.traceContext] writes the current trace's headers
     */
    constructor(addresses: string | readonly string[] | undefined, { token, timeout, onError, instances, tls, traceContext, ...unused }?: {
        token?: string | undefined;
        timeout?: number | undefined;
        onError?: "allow" | "deny" | "local" | undefined;
        instances?: number | undefined;
        tls?: import("https").AgentOptions | undefined;
        traceContext?: ((headers: Record<string, string>) => unknown) | undefined;
    });
    /**
     * Spends hits under all limits or none. Other options are sent as fields of the check.
     * @param {Value} key
     * @param {string | readonly string[]} limits
     * @param {CheckFields & Waiting} options
     */
    allow(key: Value, limits: string | readonly string[], { wait, signal, ...more }?: CheckFields & Waiting): Promise<Decision>;
    /**
     * Checks a request against the nodes' policy, given its method, path, host, ip and other attributes.
     * @param {Attributes} attributes
     * @param {{ policy?: string, render?: boolean, hits?: number } & Waiting} options
     */
    check(attributes: Attributes, { wait, signal, ...more }?: {
        policy?: string;
        render?: boolean;
        hits?: number;
    } & Waiting): Promise<Decision>;
    /**
     * Starts a job by reserving hits, or a slot under a limit such as "20 concurrent max=5m".
     * Throws Denied if the limits do not allow it within `wait` ms. Other options are sent as fields of the check.
     * @param {Value} key
     * @param {string | readonly string[]} limits
     * @param {Pick<CheckFields, "hits" | "id" | "value" | "tenant" | "weight"> & Waiting} options
     */
    acquire(key: Value, limits: string | readonly string[], { hits, wait, signal, id, ...more }?: Pick<CheckFields, "hits" | "id" | "value" | "tenant" | "weight"> & Waiting): Promise<Job>;
    /**
     * Makes the whole cluster deny a key for up to an hour, and spends nothing. The latest deadline wins. Returns whether
     * the key is paused. If that has failed, a warning says why.
     * @param {Value} key
     * @param {number} ms
     */
    pause(key: Value, ms: number): Promise<boolean>;
    /**
     * Sends up to 1000 checks in the API's format. If one is invalid, throws a TypeError and spends nothing.
     * @param {Check[]} checks
     * @returns {Promise<Decision[]>}
     */
    batch(checks: Check[]): Promise<Decision[]>;
    /**
     * Returns how many checks this client has decided, and how many of them were allowed or denied because no node could
     * decide: by the failure mode, or by a local limit. Requests through middleware count as checks.
     * @returns {{ checks: number, failedOpen: number, failedClosed: number, localAllowed: number, localDenied: number }}
     */
    stats(): {
        checks: number;
        failedOpen: number;
        failedClosed: number;
        localAllowed: number;
        localDenied: number;
    };
    /** Clears the counters, slots and pauses of a memory:// client. Any other client throws. */
    reset(): void;
    #private;
}
/**
 * anything that is sent as text
 */
export type Value = string | number | bigint | boolean | {
    toString(): string;
};
/**
 * each is a Value, null or undefined; only `any` also admits an interface
 */
export type Attributes = Record<string, any>;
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
    id?: Value | undefined;
    /**
     * the value that a `distinct` limit counts
     */
    value?: Value | undefined;
    /**
     * shares the limits fairly among the tenants of the key
     */
    tenant?: Value | undefined;
    /**
     * the size of the tenant's share
     */
    weight?: number | undefined;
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
    /**
     * pauses the key instead of spending; see Client.pause
     */
    pause_ms?: number | undefined;
};
/**
 * A check in the API's format. It has either a key and limits, or attributes.
 */
export type Check = CheckFields & {
    key?: Value;
    limits?: string[];
    attributes?: Attributes;
    policy?: string;
    render?: boolean;
};
export type Waiting = {
    /**
     * how many milliseconds the check may wait for its turn
     */
    wait?: number | undefined;
    /**
     * makes the call reject, and frees its turn
     */
    signal?: AbortSignal | undefined;
};
export type Fields = Record<string, any>;
export type Item = {
    fields: Fields;
    json: string;
    attached?: Buffer;
    weight: number;
    wait?: unknown;
};
/**
 * a route that takes a list
 */
export type Route = {
    path: string;
    items: string;
    answers: string;
    maxItems: number;
};
export type SendOptions = {
    trace?: Record<string, string>;
    signal?: AbortSignal;
    first?: unknown;
};
export type Name = {
    nodes: Node[];
    /**
     * of its latest lookup
     */
    startedAt: number;
    isRunning: boolean;
    /**
     * it has had a grace period, and no lookup since has been quick enough for one
     */
    isSlow?: boolean | undefined;
};
/**
 * The part of a limit that one process enforces. The clients for Go and Python do the same.
 *
 * Every window slides, which never admits more, and needs no calendar. Exceeding a share does not prove that the limit
 * was exceeded, so it starts no lockout.
 */
export type Share = {
    /**
     * that of the whole limit
     */
    text: string;
    /**
     * limits with the same window, algorithm and unit count together, however they are spelled
     */
    counter: string;
    /**
     * "window", "token_bucket", "concurrent" or "distinct"
     */
    kind: string;
    ms: number;
    /**
     * in so many milliseconds
     */
    rate: number;
    /**
     * the most at once
     */
    size: number;
    wholeSize: number;
    /**
     * otherwise each check costs 1
     */
    countsHits: boolean;
};
export type KnownDenial = {
    until: number;
    hits: number;
    by: string;
};
export type Call = {
    item: Item;
    options: SendOptions;
    resolve(decision: Decision): void;
    reject(error: unknown): void;
};
export type Lane = {
    route: Route;
    first: unknown;
    isUpload: boolean;
    queue: Call[];
    workers: number;
    isStarting: boolean;
};
export type NodeResponse = {
    status: number;
    isJSON: boolean;
    /**
     * a node that is shutting down closes each connection
     */
    closes: boolean;
    /**
     * how many milliseconds the server keeps an idle connection, or Infinity if it does not say
     */
    idleFor: number;
    text: string;
};
export type ParserState = "head" | "body" | "until close" | "chunk size" | "chunk" | "chunk end" | "trailers" | "done";
/**
 * `size` is the most bytes to read next
 */
export type Head = Omit<NodeResponse, "text"> & {
    next: ParserState;
    size: number;
};
export type Clock = {
    timeout: number;
    spent: number;
    /**
     * the request does not keep the process alive
     */
    isBackground?: boolean | undefined;
    /**
     * runs if a quarter of the timeout passes without a response
     */
    onLate?: (() => void) | undefined;
};
/**
 * a request that awaits its response
 */
export type InFlight = {
    parser: ResponseParser;
    clock: Clock;
    ticks: number;
    resolve: (response: NodeResponse) => void;
    reject: (failure: Failure) => void;
};
/**
 * what a URL says
 */
export type Target = {
    addresses: string[];
    isMemory?: boolean | undefined;
    token?: string | undefined;
    /**
     * in milliseconds
     */
    timeout?: number | undefined;
    keyPrefix?: string | undefined;
};
/** One node. After a failure it is tried last. Once a probe has failed too, it is down, and no call waits for it. */
declare class Node {
    /**
     * @param {string} address
     * @param {import("node:https").AgentOptions} [tls]
     * @param {string} [ip]
     */
    constructor(address: string, tls?: import("node:https").AgentOptions, ip?: string);
    name: string;
    failures: number;
    why: string;
    isProbed: boolean;
    downUntil: number;
    drainingUntil: number;
    lacksTicketsUntil: number;
    omitsAutoIDsUntil: number;
    listenedUntil: number;
    isPolled: boolean;
    dnsName: string;
    isTLS: boolean;
    /** For messages, so it has no credentials. */
    address: string;
    /**
     * @param {string} ip one of the addresses of its DNS name
     * @returns {Node}
     */
    at(ip: string): Node;
    /** The addresses of its DNS name. There are none until that is resolved, and once the node has left it. */
    get ips(): string[];
    /** @param {string[]} ips */
    moveTo(ips: string[]): void;
    hasAddress(): boolean;
    /** @param {number} now */
    isHealthy(now: number): boolean;
    closeIdle(): void;
    /**
     * Returns the answers to `count` items, and the names of their holders. Throws Invalid or Failure.
     * @param {Route} route
     * @param {number} count
     * @param {string | Buffer} body
     * @param {Record<string, string>} headers
     * @param {Clock} clock
     * @returns {Promise<{ answers: Fields[], holders: unknown }>}
     */
    ask(route: Route, count: number, body: string | Buffer, headers: Record<string, string>, clock: Clock): Promise<{
        answers: Fields[];
        holders: unknown;
    }>;
    /**
     * Returns the IDs of a listener's turns that were woken, or none after a failure.
     * @param {string} listener
     * @param {Record<string, string>} headers
     * @param {number} timeout
     * @returns {Promise<Set<string>>}
     */
    poll(listener: string, headers: Record<string, string>, timeout: number): Promise<Set<string>>;
    /**
     * Reports outages, and returns false if they should be sent again.
     * @param {string} body
     * @param {Record<string, string>} headers
     * @param {Clock} clock
     */
    report(body: string, headers: Record<string, string>, clock: Clock): Promise<boolean>;
    /** @param {string} why */
    fail(why: string): void;
    recover(): void;
    #private;
}
/** Parses one response. Its methods throw a SyntaxError if that is malformed, incomplete or too large. */
declare class ResponseParser {
    /**
     * Returns the response once it is complete.
     * @param {string} bytes has one character for each byte
     */
    push(bytes: string): NodeResponse | undefined;
    /** Returns the response after the server has closed the connection. */
    end(): NodeResponse;
    /** Says whether the connection can carry another request. Further bytes would pass for the response to that. */
    isReusable(): boolean;
    #private;
}
/** An attempt has failed. Unless its kind is "unknown", nothing was spent. */
declare class Failure extends Error {
    /**
     * @param {string} message
     * @param {"unknown" | "unsent" | "busy" | "unsupported"} kind the last two are no fault of the node
     * @param {boolean} hasTimedOut whether the client has given up waiting
     */
    constructor(message: string, kind: "unknown" | "unsent" | "busy" | "unsupported", hasTimedOut?: boolean);
    kind: "unknown" | "unsent" | "busy" | "unsupported";
    hasTimedOut: boolean;
}
export {};
