/**
 * A client for Stint, a distributed rate limiter. Install the package, or copy this file into your project.
 * It requires Node.js 18 or later and has no dependencies. For TypeScript, also copy stint.d.mts.
 *
 *     import { Client } from "./stint.mjs"
 *
 *     const limiter = new Client(["10.0.0.1:7070", "10.0.0.2:7070"]) // create one per process
 *     const decision = await limiter.allow("account:42", "100/1m")
 *     if (!decision.allowed) console.log(`too many requests: retry in ${decision.retryAfter} s`)
 */

export { Client } from "./core/client.mjs"
export { Decision, Denied } from "./core/decision.mjs"
export { Job } from "./core/job.mjs"

/** @typedef {import("./core/check.mjs").Attributes} Attributes */
/** @typedef {import("./core/check.mjs").Check} Check */
/** @typedef {import("./core/check.mjs").CheckFields} CheckFields */
/** @typedef {import("./core/check.mjs").Value} Value */
/** @typedef {import("./core/check.mjs").Waiting} Waiting */
