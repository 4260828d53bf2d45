// The result of a check.

import { warn } from "./warn.mjs"

/** The result of one check. If no limit applied, for example because no node responded, the numbers are 0. */
export class Decision {
  allowed = false
  /** The source of the decision, such as "holder". If no node decided, it is "unavailable" or "local". */
  via = ""
  limit = 0
  remaining = 0
  reset_ms = 0
  retry_ms = 0
  waited_ms = 0
  /** The deciding limit. */
  by = ""
  /** The deciding rule of a policy. */
  rule = ""
  current = 0
  /** True if retrying cannot succeed. */
  never = false
  /** True if the id was already counted. */
  repeat = false
  settled = false
  /** True if the key is paused. */
  paused = false
  /** Why no node responded, or why the check is invalid. */
  error = ""
  /** @type {string[]} */
  shadow = []
  receipt = ""
  status = 0
  /** @type {Record<string, string>} */
  headers = {}
  body = ""

  /** @param {Partial<Decision>} fields */
  constructor(fields) {
    Object.assign(this, fields)
  }

  /** Seconds for the Retry-After header: at least 1, or 0 if the check is allowed or can never pass. */
  get retryAfter() {
    return this.allowed || this.never ? 0 : Math.max(1, Math.ceil(this.retry_ms / 1000))
  }

  /**
   * Returns the status, headers and body of a denial response. With render: true, they are the policy's.
   * @returns {{ status: number, headers: Record<string, string>, body: string }}
   */
  answer() {
    if (this.status) return { status: this.status, headers: this.headers, body: this.body }
    const [status, body] = this.via === "unavailable" ? [503, "try again later\n"] : [429, "too many requests\n"]
    /** @type {Record<string, string>} */
    const retry = this.retryAfter ? { "Retry-After": String(this.retryAfter) } : {}
    return { status, headers: { ...retry, "Content-Type": "text/plain" }, body }
  }
}

/** Thrown by Client.acquire and by pacedFetch if the limits do not allow a job or a request to start. */
export class Denied extends Error {
  /** @param {Decision} decision */
  constructor(decision) {
    const then = decision.never ? "retrying will not help" : `retry in ${decision.retryAfter} s`
    const isPause = decision.paused && !decision.never
    const cause = isPause ? "because the key is paused" : `by ${decision.error || decision.by || decision.via}`
    super(`denied ${cause}: ${then}`)
    this.decision = decision
  }
}

// Has the decisions that no node has in its usage, with the reason.
/** @type {WeakMap<Decision, "failure" | "timeout">} */
export const unanswered = new WeakMap()

/**
 * Returns the decision for an invalid check.
 * @param {string} message
 */
export function invalid(message) {
  warn(`invalid check denied: ${message}`)
  const headers = { "Content-Type": "text/plain" }
  return new Decision({ allowed: false, never: true, error: message, status: 400, headers, body: "bad request\n" })
}
