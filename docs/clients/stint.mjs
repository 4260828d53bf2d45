// Generated from transport/javascript/core by `.ci/clients/javascript/generate`. Do not edit.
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

import { createHash, randomBytes, randomUUID } from "node:crypto"
import nodeDNS from "node:dns"
import { STATUS_CODES, validateHeaderName, validateHeaderValue } from "node:http"
import net from "node:net"
import nodeTimers from "node:timers"
import { setTimeout as sleep } from "node:timers/promises"
import nodeTLS from "node:tls"

// -------------------------------------------------------------------------------------------------------------------------------
// warn.mjs: The warnings of the client.

/** @param {string} text */
function warn(text) {
  process.emitWarning(text, "Stint")
}

// -------------------------------------------------------------------------------------------------------------------------------
// decision.mjs: The result of a check.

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
const unanswered = new WeakMap()

/**
 * Returns the decision for an invalid check.
 * @param {string} message
 */
function invalid(message) {
  warn(`invalid check denied: ${message}`)
  const headers = { "Content-Type": "text/plain" }
  return new Decision({ allowed: false, never: true, error: message, status: 400, headers, body: "bad request\n" })
}

// -------------------------------------------------------------------------------------------------------------------------------
// errors.mjs: The ways in which a call can fail.

/** A node has rejected an item, and nothing was spent. */
class Invalid extends TypeError {}

/** An attempt has failed. Unless its kind is "unknown", nothing was spent. */
class Failure extends Error {
  /**
   * @param {string} message
   * @param {"unknown" | "unsent" | "busy" | "unsupported"} kind the last two are no fault of the node
   * @param {boolean} hasTimedOut whether the client has given up waiting
   */
  constructor(message, kind, hasTimedOut = false) {
    super(message)
    this.kind = kind
    this.hasTimedOut = hasTimedOut
  }
}

/** No connection could be opened. */
class Unreachable extends Failure {}

/** A kept connection has failed. That says little about the node, because a load balancer may have dropped it. */
class StaleConnection extends Failure {}

// -------------------------------------------------------------------------------------------------------------------------------
// check.mjs: The fields of a check, and their conversion to the API's types.

const MAX_PAUSE = 3_600_000
const MAX_CHECK_ATTRIBUTES = 64 // that a node accepts

/** @typedef {string | number | bigint | boolean | { toString(): string }} Value anything that is sent as text */
/** @typedef {Record<string, any>} Attributes each is a Value, null or undefined; only `any` also admits an interface */

/**
 * @typedef {object} CheckFields the optional fields of a check by key
 * @property {number} [hits] the hits to spend: 0 is a peek, and a negative number is a refund
 * @property {Value} [id] an idempotency key: checks with the same id count once
 * @property {Value} [value] the value that a `distinct` limit counts
 * @property {Value} [tenant] shares the limits fairly among the tenants of the key
 * @property {number} [weight] the size of the tenant's share
 * @property {boolean | string} [receipt] true requests a receipt; with negative hits, the receipt to refund
 * @property {boolean} [charge] spends the hits even if they exceed the limits
 * @property {boolean} [reserve]
 * @property {boolean} [settle]
 * @property {boolean} [renew]
 * @property {number} [pause_ms] pauses the key instead of spending; see Client.pause
 */

/**
 * A check in the API's format. It has either a key and limits, or attributes.
 * @typedef {CheckFields & { key?: Value, limits?: string[], attributes?: Attributes, policy?: string, render?: boolean }} Check
 */

/**
 * @typedef {object} Waiting
 * @property {number} [wait] how many milliseconds the check may wait for its turn
 * @property {AbortSignal} [signal] makes the call reject, and frees its turn
 */

/** @typedef {Record<string, any>} Fields */

/** @param {Fields} fields */
function hasReceipt({ hits, receipt }) {
  return hits < 0 && typeof receipt === "string"
}

/** @param {unknown} value */
function textOf(value) {
  return value === null || value === undefined ? value : String(value)
}

/** @param {Attributes} values */
function textsOf(values) {
  return Object.fromEntries(Object.entries(values).map(([name, value]) => [name, textOf(value)]))
}

/**
 * Rounds a number up, as a policy rounds a cost. Anything else becomes text, which the node rejects.
 * @param {unknown} value
 */
function wholeOf(value) {
  if (value === null || value === undefined) return undefined
  const number = value === "" ? NaN : Math.ceil(Number(value))
  return Number.isFinite(number) ? number : String(value)
}

// -------------------------------------------------------------------------------------------------------------------------------
// item.mjs: Encodes the entries of a call.

// An item's weight is the bytes of a body to read. Its wait adds a turn to each attempt. Its JSON may have an automatic ID.
/** @typedef {{ fields: Fields, json: string, attached?: Buffer, weight: number, wait?: unknown }} Item */

/**
 * Converts the values of a check to the API's types.
 * @param {Check} check
 * @returns {Item}
 */
function itemOfCheck(check) {
  /** @type {Fields} */
  const fields = { ...check }
  for (const name of ["key", "id", "tenant", "value"]) if (name in fields) fields[name] = textOf(fields[name])
  for (const name of ["hits", "weight", "pause_ms"]) if (name in fields) fields[name] = wholeOf(fields[name])
  if (fields.attributes) fields.attributes = textsOf(fields.attributes)
  if (fields.charge) fields.id ??= randomUUID() // so that a retry counts once
  if (hasReceipt(fields)) fields.id ||= randomUUID()
  return { fields, json: encodeCheck(fields), weight: 0 }
}

// A counter is faster than a random ID for each check.
const ID_START = `(auto)${randomBytes(9).toString("base64url")}`
let idCount = 0
const automaticID = () => ID_START + idCount++

/**
 * Adds an automatic ID, by which a check counts once if it is resent. Unlike the application's ID, it costs a hot key no leases.
 * @param {Fields} fields
 */
function encodeCheck(fields) {
  const { key, id, reserve, settle, renew, hits, attributes } = fields
  const isJob = id !== undefined || reserve || settle || renew
  const spends = (key || attributes) && (hits ?? 1) > 0
  if (isJob || !spends) return JSON.stringify(fields)
  if (!attributes) return `${JSON.stringify(fields).slice(0, -1)},"id":"${automaticID()}"}`
  const hasRoom = Object.keys(attributes).length < MAX_CHECK_ATTRIBUTES
  return JSON.stringify(hasRoom ? { ...fields, attributes: { ...attributes, "(id)": automaticID() } } : fields)
}

/**
 * An ID among the attributes stays, because a node that does not know it ignores it.
 * @param {Item} item
 */
function withoutAutoID(item) {
  return item.fields.key ? { ...item, json: JSON.stringify(item.fields) } : item
}

// -------------------------------------------------------------------------------------------------------------------------------
// routes.mjs: The routes of a node's API.

/** @typedef {{ path: string, items: string, answers: string, maxItems: number }} Route a route that takes a list */

const ROUTES = {
  check: { path: "/v1/check", items: "checks", answers: "decisions", maxItems: 1000 },
  begin: { path: "/v1/begin", items: "requests", answers: "verdicts", maxItems: 256 },
  wait: { path: "/v1/wait", items: "tickets", answers: "verdicts", maxItems: 256 },
  end: { path: "/v1/end", items: "reports", answers: "results", maxItems: 256 },
}

// -------------------------------------------------------------------------------------------------------------------------------
// wait.mjs: Keeps the place of a check in a node's queue.

const MAX_WAIT_MS = 300_000 // the longest wait_ms that a node accepts
const MAX_WAITED_MS = 3_600_000
const MAX_SLEEP = 3_600_000 // a timer of more than 24 days would fire at once
const TURN_PAUSE = 250 // the longest pause between two checks that keep a place
const TURN_GRACE = 50 // a turn may come at the very end, and each waiter ahead takes its own a little late

/**
 * One check that waits for its turn. It holds no connection. The check is repeated with the API's `turn`, so it fails
 * over like any other, and keeps its place at the next node.
 */
class Wait {
  #cluster
  #arrived = performance.now()
  #deadline
  /** @type {number | undefined} the predicted turn, while the check has a place */
  #due
  #wasQueued = false
  #failures = 0 // attempts in a row that no node has decided
  #isWoken = false // since the latest attempt began
  #endSleep = () => {}

  /**
   * @param {Cluster} cluster
   * @param {Item} item
   * @param {number} time
   */
  constructor(cluster, item, time) {
    /** @type {string} */
    this.id = item.fields.id || randomUUID() // the checks of one job count once, so they share a place
    /** @type {Item} */
    this.item = { ...item, wait: this }
    this.#cluster = cluster
    this.#deadline = this.#arrived + time
    cluster.waits.add(this)
  }

  /** Returns the check for an attempt that starts now. */
  encode() {
    const now = performance.now()
    const turn = {
      id: this.id,
      wait_ms: Math.ceil(Math.min(Math.max(this.#deadline - now, 0), MAX_WAIT_MS)),
      waited_ms: Math.floor(Math.min(now - this.#arrived, MAX_WAITED_MS)),
      listener: this.#cluster.listener,
    }
    return `${this.item.json.slice(0, -1)},"turn":${JSON.stringify(turn)}}`
  }

  /**
   * Applies onError: "local" to an attempt, unless `record` will keep the check's place through the failure.
   * @param {Decision} decision
   */
  complete(decision) {
    const now = performance.now()
    if (decision.via === "unavailable" && this.#due !== undefined) {
      if (now < this.#due || (this.#failures === 0 && now < this.#deadline)) return decision
    }
    return this.#cluster.complete(this.item.fields, decision)
  }

  /**
   * Returns the time until the next attempt, or undefined if the decision is final.
   * @param {Decision & { queued?: boolean, owner?: Node }} decision
   */
  record(decision) {
    const [now, pause] = [performance.now(), decision.retry_ms || 1000]
    this.#failures = decision.via === "unavailable" ? this.#failures + 1 : 0
    if (decision.queued && decision.owner) {
      if (!this.#wasQueued) this.#deadline += TURN_GRACE
      this.#due = now + pause
      this.#wasQueued = true
      this.#cluster.listen(decision.owner)
      return Math.min(pause, TURN_PAUSE)
    }
    delete decision.queued
    if (this.#failures === 0) this.#due = undefined
    // If its node was also the holder, the attempt has ended during the failover.
    if (this.#due !== undefined && this.#failures === 1 && now < this.#deadline) return 0
    // If onError applied before the predicted turn, it would release all waiters at once.
    if (this.#due !== undefined && now < this.#due) return Math.min(this.#due - now, TURN_PAUSE)
    if (this.#wasQueued) decision.waited_ms = Math.ceil(now - this.#arrived)
    if (decision.allowed || decision.never || now + pause > this.#deadline) return undefined
    if (decision.via === "local") return Math.min(pause, TURN_PAUSE) // a node may allow it sooner
    return pause > MAX_WAIT_MS ? pause - MAX_WAIT_MS + 1000 : pause // it can then get a place
  }

  wake = () => {
    this.#isWoken = true
    this.#endSleep()
  }

  /**
   * Waits for a wake, or until the pause is over.
   * @param {number} pause
   */
  async sleep(pause) {
    const timer = setTimeout(this.wake, Math.min(pause, MAX_SLEEP))
    if (!this.#isWoken) await new Promise((resolve) => (this.#endSleep = () => resolve(undefined)))
    clearTimeout(timer)
    this.#isWoken = false
  }

  /** Gives up the check's place in the background, if it has one. If that fails, the place lasts a second. */
  end() {
    this.#cluster.waits.delete(this)
    if (this.#due === undefined) return
    const { key, limits, attributes, policy } = this.item.fields
    this.item = { ...itemOfCheck({ key, limits, attributes, policy, hits: 0 }), wait: this }
    this.#deadline = 0
    this.#cluster.submit(ROUTES.check, this.item, {}).catch((error) => warn(`cannot leave a queue: ${error}`))
  }
}

// -------------------------------------------------------------------------------------------------------------------------------
// batch.mjs: Decides where a call goes next, and what may be retried.

const BYTES_PER_MS = 4096 // a call gets more time for the bodies that it carries
const NO_ROUTE_FOR = 10_000 // how long a gateway in front of a node is taken to pass only checks

/** @typedef {{ trace?: Record<string, string>, signal?: AbortSignal, first?: unknown }} SendOptions */

/** The failover state of one call: which items are still to be sent, and to which node. */
class Batch {
  isBusy = false // a node has had no room for the call
  /** @type {Decision[]} */
  #answers = []
  #lacksRoute = false
  #hasTimedOut = false // in its latest failure
  #lacksAddress = false // a name is not resolved yet
  #isRefused = false // its latest attempt got no connection
  #hasResponse = false
  #timeLeft = 0
  #retried = false
  #hasMetStale = false // a kept connection has failed, so further attempts open new ones
  /** @type {Node[]} */
  #untried = []
  #cluster
  #route
  #items
  #options
  #error
  /** @type {Record<string, string>} */
  #headers

  /**
   * @param {Cluster} cluster
   * @param {Route} route
   * @param {Item[]} items
   * @param {SendOptions} options
   */
  constructor(cluster, route, items, options) {
    this.#cluster = cluster
    this.#route = route
    this.#items = items
    this.#options = options
    this.#headers = options.trace ? { ...options.trace, ...cluster.headers } : cluster.headers
    // By this ID, any node finds the verdicts of an attempt whose response was lost.
    if (route === ROUTES.begin) this.#headers = { ...this.#headers, "Stint-Call": randomUUID() }
    this.#error = cluster.nodes[0]?.why
    /** The indexes of the items that may be sent. */
    this.pending = items.map((_, n) => n)
  }

  decisions() {
    return this.#items.map((_, n) => this.#answers[n] ?? this.#withoutAnswer())
  }

  /** Tries the nodes for as long as items are pending and time remains. */
  async send() {
    if (this.#cluster.memory) {
      this.#answers = this.#cluster.memory.decideAll(this.#items)
      return
    }
    const { dns, timeout } = this.#cluster
    const began = performance.now()
    this.#timeLeft = timeout + this.#items.reduce((sum, item) => sum + item.weight, 0) / BYTES_PER_MS
    dns.refresh()
    const grace = dns.graceLeft()
    if (grace > 0) this.#timeLeft -= await dns.awaitChange(dns.version, grace, dns.grace)
    for (let version = -1; version !== dns.version; ) {
      version = dns.version
      await this.#tryNodes()
      if (dns.names.size === 0 || this.#hasResponse || this.pending.length === 0 || this.#timeLeft < 1) return
      if (version === dns.version && (this.#lacksAddress || this.#isRefused)) {
        dns.lookUp(began)
        this.#timeLeft -= await dns.awaitChange(version, this.#timeLeft, 2 * timeout)
      }
    }
  }

  #lookupError() {
    const [node] = this.#cluster.nodes
    if (node.why || node.hasAddress()) return node.why
    const error = `${node.address} failed: its name was not resolved in time`
    this.#cluster.warnOnce(error)
    return error
  }

  async #tryNodes() {
    const { first } = this.#options
    const holder = this.#route === ROUTES.check && !first ? this.#cluster.holders.find(this.#items) : undefined
    const all = this.#cluster.order(first ?? holder)
    const nodes = all.filter((node) => this.#route !== ROUTES.begin || node.lacksTicketsUntil <= performance.now())
    this.#lacksRoute = nodes.length < all.length
    this.#untried = nodes.filter((node) => node.hasAddress())
    this.#lacksAddress = this.#untried.length < nodes.length
    for (let node = this.#untried.shift(); node; node = this.#untried.shift()) {
      if (!node.hasAddress()) continue // it has left its name meanwhile
      const isLast = this.#untried.length === 0 && !this.#lacksAddress
      const share = isLast ? 1 : node.failures ? 0.25 : 0.75 // leave time for failover
      if (this.pending.length === 0 || this.#timeLeft * share < 1) break
      const onLate = node === holder && nodes.length > 1 ? () => this.#promptFailover(nodes[1]) : undefined
      const clock = { timeout: this.#timeLeft * share, spent: 0, onLate }
      if (this.#hasMetStale) node.closeIdle()
      await this.#attempt(node, clock)
      this.#timeLeft -= Math.min(clock.spent, clock.timeout)
    }
  }

  /**
   * Peeks at a key through another node. Only a forward shows the cluster that a holder hangs, and a failover that began
   * with the retry would end too late.
   * @param {Node} other
   */
  #promptFailover(other) {
    const { key, limits } = this.#items[0].fields
    this.#cluster.peek(other, { key, limits })
  }

  /**
   * @param {Node} node
   * @param {Clock} clock
   */
  async #attempt(node, clock) {
    const items = this.pending.map((n) => this.#items[n])
    const omitsIDs = node.omitsAutoIDsUntil > 0 && node.omitsAutoIDsUntil > performance.now()
    const body = this.#encode(omitsIDs ? items.map(withoutAutoID) : items, clock.timeout)
    try {
      const { answers, holders } = await node.ask(this.#route, items.length, body, this.#headers, clock)
      this.#cluster.holders.learn(items, holders)
      this.#recordAnswers(node, answers)
    } catch (error) {
      if (!(error instanceof Failure)) throw error
      this.#recordFailure(node, error)
    }
  }

  /**
   * @param {Item[]} items
   * @param {number} time
   */
  #encode(items, time) {
    const texts = items.map(({ wait, json }) => (wait instanceof Wait ? wait.encode() : json))
    const timeout = Math.min(Math.max(Math.floor(time * 0.9), 1), 10_000) // the node must time out before the client
    const text = `{"${this.#route.items}":[${texts.join(",")}],"timeout_ms":${timeout}}\n`
    if (!items.some((item) => item.attached)) return text
    return Buffer.concat([Buffer.from(text), ...items.flatMap((item) => item.attached ?? [])])
  }

  /**
   * @param {Node} node
   * @param {Fields[]} answers
   */
  #recordAnswers(node, answers) {
    node.recover()
    this.#hasResponse = true
    this.pending = this.pending.filter((n, at) => {
      const answer = new Decision(answers[at])
      if (this.#route === ROUTES.begin && answer.error) { // nothing was spent
        this.#error = answer.error
        this.#cluster.warnOnce(`${node.address} cannot decide requests: ${answer.error}`)
        return true
      }
      this.#answers[n] = answer
      if ("ticket" in answer || "queued" in answer) Object.defineProperty(answer, "owner", { value: node })
      return this.#route === ROUTES.check && answer.via === "unavailable"
    })
    if (this.#route !== ROUTES.check || this.pending.length === 0) return
    this.#dropUnsafeRetries()
    // By this header, the retry replaces them in the usage.
    const isInUsage = (/** @type {Decision} */ answer) => answer.allowed && !("unrecorded" in answer)
    this.#headers["Stint-Undecided"] = this.pending.map((n) => Number(isInUsage(this.#answers[n]))).join("")
  }

  /**
   * @param {Node} node
   * @param {Failure} failure
   */
  #recordFailure(node, failure) {
    this.#error = `${node.address} failed: ${failure.message}`
    this.#hasTimedOut = failure.hasTimedOut
    this.#isRefused = failure instanceof Unreachable
    if (failure.kind === "unsupported") {
      node.lacksTicketsUntil = performance.now() + NO_ROUTE_FOR
      this.#lacksRoute = true
    } else if (failure.kind === "busy") {
      this.isBusy = true
    } else if (failure instanceof StaleConnection && !this.#hasMetStale) {
      this.#recordStale(node)
    } else {
      node.fail(this.#error)
    }
    for (const n of this.pending) if (this.#answers[n]) this.#answers[n].error = this.#error
    if (failure.kind === "unknown") this.#dropUnsafeRetries()
  }

  /**
   * Gives a node another attempt on a new connection. Other nodes go first. A timeout gets none, because the node may only
   * be slow.
   * @param {Node} node
   */
  #recordStale(node) {
    this.#hasMetStale = true
    if (this.#untried.length > 0 || this.#hasTimedOut || !this.pending.every((n) => this.#mayRetry(n))) node.fail(this.#error)
    if (!this.#hasTimedOut) this.#untried.push(node)
  }

  #dropUnsafeRetries() {
    this.pending = this.pending.filter((n) => this.#mayRetry(n))
    this.#retried = true
    this.#headers = { ...this.#headers, "Stint-Resent": "true" }
    delete this.#headers["Stint-Undecided"] // a node may have applied it
  }

  /**
   * A node may have counted the item. Some count only once. Refunds are not retried. Others are retried once, because
   * the node may have ignored their automatic ID.
   * @param {number} n
   */
  #mayRetry(n) {
    return this.#isIdempotent(n) || !(this.#retried || this.#items[n].fields.hits < 0)
  }

  /** @param {number} n */
  #isIdempotent(n) {
    const { id, ticket, hits } = this.#items[n].fields
    return Boolean(id || ticket) || hits === 0
  }

  #withoutAnswer() {
    if (this.isBusy && this.#route === ROUTES.begin) { // otherwise large requests could switch the limits off
      const headers = { "Retry-After": "1", "Content-Type": "text/plain" }
      return new Decision({ error: this.#error, status: 503, headers, body: "try again later\n" })
    }
    const undecided = this.#cluster.undecided(this.#error || this.#lookupError(), this.#hasTimedOut)
    return Object.assign(undecided, this.#lacksRoute && { unsupported: true })
  }
}

// -------------------------------------------------------------------------------------------------------------------------------
// timers.mjs: The timers for I/O. They are read once, so that a test's fake timers neither stop a request nor time it out.

const inNextTurn = nodeTimers.setImmediate
const startTimer = nodeTimers.setTimeout
const stopTimer = nodeTimers.clearTimeout

// A timeout counts this many timers, each of which takes a turn of the event loop.
const TICKS = 20

// -------------------------------------------------------------------------------------------------------------------------------
// dns.mjs: Follows the addresses of each listed DNS name.

const MAX_NODES = 255 // a position must fit into a byte
const LOOKUP_PAUSE = 5000
const URGENT_LOOKUP_PAUSE = 1000 // while a node fails, because its replacement may have another address
const STALE_AFTER = 2 * LOOKUP_PAUSE // without a lookup, which means that the client was idle
const GRACE_SHARE = 0.1 // of the timeout
const MAX_GRACE = 250

/**
 * @typedef {object} Name
 * @property {Node[]} nodes
 * @property {number} startedAt of its latest lookup
 * @property {boolean} isRunning
 * @property {boolean} [isSlow] it has had a grace period, and no lookup since has been quick enough for one
 */

/**
 * A client connects to the addresses that it last resolved. Calls start the lookups, and one that fails changes nothing.
 * After an idle time, the old addresses may be silent. So that lookup gets a grace period, in which calls wait for it.
 *
 * A name with several addresses stands for a node at each. One with a single address in each family stays one node.
 */
class DNSNames {
  version = 0 // rises when an address changes
  /** @type {Map<Node, Name>} by the listed node */
  names = new Map()
  /** @type {Set<() => void>} they run after each lookup */
  #listeners = new Set()
  #listed
  #graceEnds = -Infinity

  /**
   * @param {Node[]} listed
   * @param {number} timeout
   */
  constructor(listed, timeout) {
    this.grace = Math.min(timeout * GRACE_SHARE, MAX_GRACE)
    this.#listed = listed
    this.nodes = listed
    for (const node of listed) if (node.dnsName) this.names.set(node, { nodes: [node], startedAt: -Infinity, isRunning: false })
    /** @type {(Node | undefined)[]} Each node keeps its index, so there may be gaps. */
    this.positions = listed.slice(0, MAX_NODES)
  }

  /** Starts the lookups that are due. */
  refresh() {
    if (this.names.size === 0) return
    this.lookUp(performance.now() - (this.nodes.some((node) => node.failures > 0) ? URGENT_LOOKUP_PAUSE : LOOKUP_PAUSE))
  }

  /**
   * Starts a lookup of each name, unless one runs or has started since then.
   * @param {number} unlessSince
   */
  lookUp(unlessSince) {
    for (const [listed, name] of this.names) if (!name.isRunning && name.startedAt < unlessSince) this.#resolve(listed, name)
  }

  /** Returns the time for which a call may still wait before its first attempt. */
  graceLeft() {
    return this.names.size === 0 ? 0 : Math.max(this.#graceEnds - performance.now(), 0)
  }

  /**
   * Waits until the version is another, or no lookup runs. Returns the time spent, counted as a connection does.
   * @param {number} version
   * @param {number} time
   * @param {number} maxAge an older lookup holds up no further calls
   * @returns {Promise<number>}
   */
  awaitChange(version, time, maxAge) {
    const since = performance.now() - maxAge
    const isOver = () => this.version !== version || ![...this.names.values()].some((n) => n.isRunning && n.startedAt > since)
    return new Promise((resolve) => {
      let ticks = 0
      const endIfOver = () => {
        if (ticks < TICKS && !isOver()) return
        stopTimer(timer)
        this.#listeners.delete(endIfOver)
        resolve((time * ticks) / TICKS)
      }
      const timer = startTimer(() => {
        ticks++
        timer.refresh()
        endIfOver()
      }, time / TICKS)
      this.#listeners.add(endIfOver)
      endIfOver()
    })
  }

  /**
   * It never rejects.
   * @param {Node} listed
   * @param {Name} name
   */
  async #resolve(listed, name) {
    const now = performance.now()
    if (name.nodes[0].hasAddress() && !name.isSlow && now > name.startedAt + STALE_AFTER) {
      this.#graceEnds = now + this.grace
      name.isSlow = true
    }
    name.isRunning = true
    name.startedAt = now
    const families = await addressesOf(listed.dnsName).catch((error) => {
      if (!name.nodes[0].hasAddress()) listed.fail(`${listed.address} failed: ${error?.message}`)
      return []
    })
    if (families.length > 0 && update(listed, name, families)) {
      this.#replaceNodes()
      this.version++
    }
    if (performance.now() < now + this.grace) name.isSlow = false
    name.isRunning = false
    for (const listener of this.#listeners) listener()
  }

  #replaceNodes() {
    const nodes = this.#listed.flatMap((listed) => this.names.get(listed)?.nodes ?? listed)
    for (const gone of this.nodes.filter((node) => !nodes.includes(node))) {
      gone.moveTo([])
      gone.closeIdle()
      this.positions = this.positions.map((node) => (node === gone ? undefined : node))
    }
    for (const added of nodes.filter((node) => !this.nodes.includes(node))) {
      const vacant = [...this.positions, undefined].indexOf(undefined)
      if (vacant < MAX_NODES) this.positions[vacant] = added
    }
    this.nodes = nodes
  }
}

/**
 * Returns whether an address has changed. The nodes that stay keep their order.
 * @param {Node} listed
 * @param {Name} name
 * @param {string[][]} families
 */
function update(listed, name, families) {
  const ips = families.flat()
  const before = name.nodes.flatMap((node) => node.ips)
  if (before.length === ips.length && before.every((ip) => ips.includes(ip))) return false
  if (name.nodes[0] === listed && ips.length === families.length) {
    listed.moveTo(ips)
    listed.recover() // its failures were those of other addresses
    return true
  }
  const kept = name.nodes.filter((node) => node !== listed && ips.includes(node.ips[0]))
  const added = ips.filter((ip) => !kept.some((node) => node.ips[0] === ip))
  name.nodes = [...kept, ...added.map((ip) => listed.at(ip))]
  return true
}

/**
 * Returns the addresses of each family in a random order. The family that the system prefers stays first.
 * @param {string} name
 */
async function addressesOf(name) {
  /** @type {nodeDNS.LookupAddress[]} */
  const all = await new Promise((resolve, reject) => {
    nodeDNS.lookup(name, { all: true }, (error, result) => (error ? reject(error) : resolve(result)))
  })
  /** @type {Map<number, string[]>} */
  const byFamily = new Map()
  for (const { family, address } of all) {
    const ips = byFamily.get(family) ?? []
    if (!ips.includes(address)) ips.splice(Math.floor(Math.random() * (ips.length + 1)), 0, address)
    byFamily.set(family, ips)
  }
  return [...byFamily.values()]
}

// -------------------------------------------------------------------------------------------------------------------------------
// holders.mjs: Remembers which node holds a key, so that its next check needs no forward. It does no I/O.
//
// A response names the node that sent it, and the holder of each key that is not hot. A wrong entry costs one forward.

const MAX_HOLDERS = 65_536 // of keys; a power of two
const MIN_PART = 16 // checks on average; for fewer, another request costs this process more than a forward costs the nodes
const ROUTED_FIELDS = new Set(["key", "limits", "hits", "id"])
// A short-lived program should open no further connections. A holder may have no listed address, hence the pause.
const IDENTIFY_AFTER_CHECKS = 100
const IDENTIFY_PAUSE = 5000

class Holders {
  /** @type {Uint8Array | undefined} Has the holder's position among the nodes, from 1. Keys that share a slot take turns. */
  #slots
  #unknown = 0 // checks whose holder had no known address, since the nodes were last identified
  #identifyAt = 0
  #dns

  /** @param {DNSNames} dns */
  constructor(dns) {
    this.#dns = dns
  }

  /**
   * Returns the healthy node that holds the keys of all items, if there is one.
   * @param {Item[]} items
   */
  find(items) {
    if (!this.#slots) return undefined
    let position = 0
    for (const item of items) {
      const own = isRoutable(item) ? this.#slots[slotOfKey(item.fields.key)] : 0
      if (own === 0 || (position > 0 && own !== position)) return undefined
      position = own
    }
    const node = this.#dns.positions[position - 1]
    return node?.isHealthy(performance.now()) ? node : undefined
  }

  /**
   * Returns the calls for each request. The checks of a key stay together and in order.
   * @template {{ item: Item }} C
   * @param {C[]} calls
   * @returns {C[][]}
   */
  divide(calls) {
    if (!this.#slots || calls.length < 2 * MIN_PART) return [calls]
    const byHolder = new Map()
    for (const call of calls) {
      if (!isRoutable(call.item)) return [calls]
      const position = this.#slots[slotOfKey(call.item.fields.key)]
      if (!byHolder.has(position)) byHolder.set(position, [])
      byHolder.get(position).push(call)
    }
    return byHolder.size <= calls.length / MIN_PART ? [...byHolder.values()] : [calls]
  }

  /**
   * @param {Item[]} items
   * @param {unknown} names the field `holders` of their response
   */
  learn(items, names) {
    if (!Array.isArray(names)) return
    this.#slots ??= new Uint8Array(MAX_HOLDERS)
    for (const [at, item] of items.entries()) {
      if (!isRoutable(item)) continue
      const name = names[at]
      const position = name ? this.#positionOf(name) : 0
      this.#slots[slotOfKey(item.fields.key)] = position
      if (name && position === 0) this.#unknown++
    }
  }

  /** @param {string} name */
  #positionOf(name) {
    const { positions } = this.#dns
    let position = positions.length
    while (position > 0 && positions[position - 1]?.name !== name) position--
    return position
  }

  /** Says whether to ask all nodes for their names now. That also finds one that another has replaced. */
  takeIdentification() {
    if (this.#unknown < IDENTIFY_AFTER_CHECKS || performance.now() < this.#identifyAt) return false
    this.#unknown = 0
    this.#identifyAt = performance.now() + IDENTIFY_PAUSE
    return true
  }
}

/**
 * Other checks stay with the client's own node. A settlement must not overtake its reservation, a refund or a pause clears
 * what that node has cached, and a waiter would need a poll for wakes at every node.
 * @param {Item} item
 */
function isRoutable({ fields, wait }) {
  for (const name in fields) if (fields[name] !== undefined && !ROUTED_FIELDS.has(name)) return false
  return !wait && typeof fields.key === "string" && (fields.hits ?? 1) >= 0
}

/**
 * Hashes with FNV-1a, so that the table keeps no keys.
 * @param {string} key
 */
function slotOfKey(key) {
  let hash = 0x811c9dc5
  for (let at = 0; at < key.length; at++) hash = Math.imul(hash ^ key.charCodeAt(at), 0x01000193)
  return (hash ^ (hash >>> 16)) & (MAX_HOLDERS - 1)
}

// -------------------------------------------------------------------------------------------------------------------------------
// key-prefix.mjs: Applies a URL's key_prefix.
// It goes into the name of the rule, so that operators still find a caller by its plain value.

const IN_CODE = "\x01code\x1f" // starts the key of a limit in code, before its rule
const DIRECT_POLICY = "(direct)"

/**
 * Returns a check with the key that the nodes get. An empty key stays invalid.
 * @param {string | undefined} prefix
 * @param {Fields} check
 */
function withKeyPrefix(prefix, check) {
  const key = prefix ? String(check.key ?? "") : ""
  if (!key) return check
  if (key.startsWith(IN_CODE)) return { ...check, key: `${IN_CODE}${prefix}:${key.slice(IN_CODE.length)}` }
  return { ...check, key: `\x01${DIRECT_POLICY}\x1f${prefix}\x1f${key}` }
}

/**
 * Returns the policy and the rule whose usage lacks a check that has passed undecided.
 * @param {string | undefined} prefix
 * @param {Fields} check has the application's key, or else a policy and perhaps a rule in code
 */
function usageScope(prefix, check) {
  if (prefix && check.rule) return { ...check, rule: `${prefix}:${check.rule}` }
  if (!prefix || check.key === undefined) return check
  const [policy, rule] = String(withKeyPrefix(prefix, check).key).slice(1).split("\x1f")
  return { policy, rule }
}

// -------------------------------------------------------------------------------------------------------------------------------
// counters.mjs: The counters of local limits.

const SLOTS = 20 // of a local window: hits count for up to a twentieth longer
const FINE_SLOTS = 1000 // of a window that stands in for a node's

/** What a key has spent in a sliding window, or its slots, or its distinct values. */
class Window {
  deniedUntil = 0 // the retry time of its latest denial
  /** @type {Map<unknown, { end: number, amount: number }>} the first ends first */
  #parts = new Map()
  #slots

  /** @param {Share} share */
  constructor(share, isFine = false) {
    this.#slots = isFine ? FINE_SLOTS : SLOTS
    this.share = share
  }

  /**
   * @param {number} now
   * @param {string} [own] the check's own slot or value, which is left out
   */
  used(now, own) {
    let used = 0
    for (const [name, { end, amount }] of this.#parts) {
      if (now >= end) this.#parts.delete(name)
      else if (name !== own) used += amount
    }
    return used
  }

  /**
   * @param {number} now
   * @param {number} amount
   */
  timeUntilFreed(now, amount) {
    for (const part of this.#parts.values()) {
      amount -= part.amount
      if (amount <= 0) return Math.min(part.end - now, this.share.kind === "concurrent" ? 1000 : Infinity) // a job may end soon
    }
    return 0
  }

  /**
   * @param {number} now
   * @param {number} amount
   * @param {string} [own]
   */
  spend(now, amount, own) {
    const name = own ?? Math.floor((now * this.#slots) / this.share.ms)
    const earlier = this.#parts.get(name)?.amount ?? 0
    this.#parts.delete(name)
    this.#parts.set(name, { end: now + this.share.ms, amount: own ? 1 : amount + earlier })
  }

  /**
   * @param {number} now
   * @param {number} amount
   * @param {string} [own]
   */
  refund(now, amount, own) {
    if (own) this.#parts.delete(own)
    for (const part of own ? [] : [...this.#parts.values()].reverse()) {
      const taken = Math.min(part.amount, amount)
      part.amount -= taken
      amount -= taken
    }
  }
}

/** A window whose hits all end together. */
class FirstHitWindow extends Window {
  #start = 0

  /**
   * @param {number} now
   * @param {number} amount
   */
  spend(now, amount) {
    if (this.used(now) === 0) this.#start = now
    super.spend(this.#start, amount)
  }
}

/** Has the methods of Window. */
class TokenBucket {
  deniedUntil = 0
  #missing = 0
  #at = 0

  /** @param {Share} share */
  constructor(share) {
    this.share = share
  }

  /** @param {number} now */
  used(now) {
    this.#missing = Math.max(this.#missing - ((now - this.#at) * this.share.rate) / this.share.ms, 0)
    this.#at = now
    return Math.ceil(this.#missing)
  }

  /**
   * @param {number} now
   * @param {number} amount
   */
  timeUntilFreed(now, amount) {
    const used = this.used(now)
    return ((this.#missing - Math.max(used - amount, 0)) * this.share.ms) / this.share.rate
  }

  /**
   * @param {number} now
   * @param {number} amount
   */
  spend(now, amount) {
    this.used(now)
    this.#missing = Math.max(this.#missing + amount, 0)
  }

  /**
   * @param {number} now
   * @param {number} amount
   */
  refund(now, amount) {
    this.spend(now, -amount)
  }
}

// -------------------------------------------------------------------------------------------------------------------------------
// duration.mjs: Parses the durations in a limit.

const DAY = 86_400_000

/** @type {Record<string, number>} */
const UNIT_MS = { us: 1e-3, "µs": 1e-3, "μs": 1e-3, ms: 1, s: 1000, m: 60_000, h: 3_600_000, d: DAY, w: 7 * DAY }
const DURATION_PART = new RegExp(`(\\d+(?:\\.\\d*)?|\\.\\d+)(${Object.keys(UNIT_MS).join("|")})`, "g")

/**
 * Returns the milliseconds in a duration such as 1h30m or 1.5h.
 * @param {string} text
 */
function parseDuration(text) {
  return [...text.matchAll(DURATION_PART)].reduce((sum, [, n, unit]) => sum + Number(n) * UNIT_MS[unit], 0)
}

/**
 * Returns the milliseconds in a duration, or 0 if it is malformed or they are not whole.
 * @param {string} text
 */
function wholeMs(text) {
  if (text.replace(DURATION_PART, "") !== "") return 0
  const ms = parseDuration(text)
  return Math.abs(ms - Math.round(ms)) < 1e-4 ? Math.round(ms) : 0
}

// -------------------------------------------------------------------------------------------------------------------------------
// share.mjs: Parses a limit into the share that one process enforces.

/**
 * The part of a limit that one process enforces. The clients for Go and Python do the same.
 *
 * Every window slides, which never admits more, and needs no calendar. Exceeding a share does not prove that the limit
 * was exceeded, so it starts no lockout.
 * @typedef {object} Share
 * @property {string} text that of the whole limit
 * @property {string} counter limits with the same window, algorithm and unit count together, however they are spelled
 * @property {string} kind "window", "token_bucket", "concurrent" or "distinct"
 * @property {number} ms
 * @property {number} rate in so many milliseconds
 * @property {number} size the most at once
 * @property {number} wholeSize
 * @property {boolean} countsHits otherwise each check costs 1
 */

const MAX_COUNT = 2 ** 32 - 1
const CLOCK_WINDOWS = new Map([["second", 1000], ["minute", 60_000], ["hour", 3_600_000]])
const CALENDAR_WINDOWS = new Map([["day", DAY], ["week", 7 * DAY], ["month", 31 * DAY]])
const LIMIT_WORDS = Object.entries({
  algorithm: /^(sliding_window|fixed_window|first_hit_window|token_bucket)$/,
  unit: /^(requests|distinct)$/,
  burst: /^burst=(\d+)$/,
  lockout: /^lockout=(.+)$/,
  timeZone: /^time_zone=([\w/+-]+)$/,
  renewsOn: /^renews_on=(\d+)$/,
})

/**
 * Throws Invalid for what a node refuses, except for an unknown time zone. One table of cases tests all clients.
 * @param {string} text
 * @param {number} instances
 * @returns {Share}
 */
function parseLimit(text, instances) {
  const demand = (/** @type {unknown} */ isValid, /** @type {string} */ hint) => {
    if (!isValid) throw new Invalid(`limit "${text}": ${hint}`)
  }
  const words = text.match(/[^ \t]+/g) ?? []
  const [, digits, span, max] = /^(\d+)(?:\/(\S+)(?: .+)?| concurrent max=(\S+))$/.exec(words.join(" ")) ?? []
  demand(digits && Buffer.byteLength(text) <= 128, "use COUNT/WINDOW, such as 100/1m")
  const [count, window] = [Number(digits), span ?? max]
  /** @type {Record<string, string>} */
  const options = max ? { unit: "concurrent" } : {}
  for (const word of max ? [] : words.slice(1)) {
    const [name = "", form] = LIMIT_WORDS.find(([, candidate]) => candidate.test(word)) ?? []
    demand(form && !(name in options), `unknown or repeated word "${word}"`)
    options[name] = form?.exec(word)?.[1] ?? ""
  }
  const { algorithm = "sliding_window", unit = "hits", burst, lockout, timeZone, renewsOn } = options
  const [wholeSize, isFixed, isMonth] = [Number(burst ?? count), algorithm === "fixed_window", window === "month"]
  const ms = CLOCK_WINDOWS.get(window) ?? CALENDAR_WINDOWS.get(window) ?? wholeMs(window)

  demand([count, wholeSize].every((n) => n > 0 && n <= MAX_COUNT), `a count must be from 1 to ${MAX_COUNT}`)
  demand(ms >= 100 && ms <= 366 * DAY, "use COUNT/WINDOW with a window from 100ms to 366d, such as 100/1m")
  demand(isFixed || !CALENDAR_WINDOWS.has(window), `${window} applies only to fixed_window`)
  if (burst) demand(algorithm === "token_bucket", "burst applies only to token_bucket")
  if (max) demand(count <= 1000 && ms >= 5000 && ms <= DAY, "concurrent needs a count of at most 1000, and a max from 5s to 1d")
  if (unit === "distinct") {
    const isSmall = count <= 1000 && ms <= 31 * DAY
    demand(isSmall && algorithm === "sliding_window", "distinct needs a sliding window, and at most 1000/31d")
  }
  if (lockout) demand(isLockout(lockout), "a lockout has up to four growing durations, such as 2m/1h/3d")
  if (timeZone) demand(isFixed && (isMonth || ms === DAY || ms === 7 * DAY), "time_zone needs a fixed day, week or month")
  if (renewsOn) {
    demand(isMonth && Number(renewsOn) >= 1 && Number(renewsOn) <= 31, "renews_on needs a fixed month, and a day from 1 to 31")
  }

  const kind = [unit, algorithm].find((word) => ["concurrent", "distinct", "token_bucket"].includes(word)) ?? "window"
  const [rate, size] = [count, wholeSize].map((whole) => Math.max(Math.floor(whole / instances), 1))
  const counter = `${isMonth ? window : ms} ${algorithm} ${unit}`
  return { text, counter, kind, ms, rate, size, wholeSize, countsHits: unit === "hits" }
}

/** @param {string} text */
function isLockout(text) {
  const durations = text.replace(/\+reset$/, "").split("/").map(wholeMs)
  const units = [..."smhd"].map((name) => UNIT_MS[name]) // a node stores up to 1023 of one of them
  return durations.length <= 4 && durations.every((ms, n) => {
    return ms > (durations[n - 1] ?? 0) && ms <= 365 * DAY && units.some((unit) => ms % unit === 0 && ms / unit <= 1023)
  })
}

/**
 * Returns one share for each counter. Of the limits that count together, the lowest applies. Throws Invalid.
 * @param {unknown[]} limits
 * @param {number} instances
 */
function sharesOf(limits, instances) {
  /** @type {Map<string, Share>} */
  const shares = new Map()
  for (const text of limits) {
    const share = parseLimit(String(text), instances)
    const other = shares.get(share.counter) ?? share
    const lowest = share.wholeSize < other.wholeSize ? share : other
    shares.set(share.counter, { ...lowest, rate: Math.min(share.rate, other.rate) })
  }
  return [...shares.values()]
}

// -------------------------------------------------------------------------------------------------------------------------------
// local.mjs: Decides checks in this process, for onError: "local" and for memory://.

const MAX_LOCAL = 20_000 // counters of onError: "local"; it remembers as many denials, and as many jobs
const EVICTION_SAMPLE = 16
const REPEAT_FOR = 60_000 // how long checks with the same id count once

/** @typedef {{ until: number, hits: number, by: string }} KnownDenial */

/**
 * Decides the checks that no node has decided. It counts only those, and reports them to no node. It keeps digests, so
 * its memory does not depend on the length of a key.
 */
class Local {
  #instances
  #isLikeNode
  #now
  /** @type {Map<string, Window | TokenBucket>} the least recently used first */
  #counters = new Map()
  /** @type {Map<string, KnownDenial>} those of the nodes */
  #denials = new Map()
  /** @type {Map<string, { at: number, hits: number }>} those that were allowed */
  #jobs = new Map()

  /**
   * @param {number} instances
   * @param {object} options
   * @param {boolean} [options.isLikeNode] otherwise windows are coarser, and first-hit windows slide like all others
   * @param {() => number} [options.now] a clock in milliseconds that never runs backward
   */
  constructor(instances, { isLikeNode = false, now = () => performance.now() } = {}) {
    this.#instances = instances
    this.#isLikeNode = isLikeNode
    this.#now = now
  }

  /**
   * Throws Invalid.
   * @param {Fields} check
   */
  validate(check) {
    requireOwnParts([...this.#countersOf(check).values()], check)
  }

  /**
   * Learns from a node's decision on a check by key, or replaces the failure mode's.
   * @param {Fields} check
   * @param {Decision} decision
   */
  complete(check, decision) {
    const isUndecided = decision.via === "unavailable"
    if (check.renew) return this.#renew(check) ? new Decision({ allowed: true, via: "local" }) : decision
    if (check.pause_ms !== undefined) {
      this.#pause(check)
    } else if (check.settle || check.hits < 0) {
      // The job may have begun here, or at a node. So the decision stays, and its caller may retry it.
      this.#giveBack(check, isUndecided)
    } else if (isUndecided) {
      return this.replace(check, decision)
    } else if ((decision.allowed || decision.by) && !check.charge && !decision.repeat) {
      this.learn(check, decision)
    }
    return decision
  }

  /**
   * Keeps a node's denial until its retry time, so that an outage frees nobody.
   * @param {Fields} check
   * @param {Pick<Decision, "allowed" | "never" | "paused" | "retry_ms" | "by">} decision
   */
  learn(check, { allowed, never, paused, retry_ms, by }) {
    if (never || (allowed && this.#denials.size === 0)) return
    const [now, hits] = [this.#now(), check.hits || 1]
    const [ofKey, ofCheck] = [digest(check.key), digestOfCheck(check)]
    if (paused) return this.#remember(ofKey, { until: now + retry_ms, hits: 0, by })
    this.#denials.delete(ofKey) // its pause has ended, perhaps by a reset
    const known = this.#denials.get(ofCheck) ?? { until: 0, hits: 0 }
    if (!allowed && (hits <= known.hits || now >= known.until)) this.#remember(ofCheck, { until: now + retry_ms, hits, by })
    if (allowed && (hits >= known.hits || now >= known.until)) this.#denials.delete(ofCheck)
  }

  /** @param {Fields} check */
  knownDenial(check) {
    const [now, none] = [this.#now(), { until: 0, hits: 0, by: "" }]
    const [pause, denial] = [digest(check.key), digestOfCheck(check)].map((name) => this.#denials.get(name) ?? none)
    const { until, by } = (check.hits || 1) < denial.hits || denial.until < pause.until ? pause : denial
    if (now >= until || check.charge) return undefined
    const left = Math.ceil(until - now)
    return new Decision({ via: "local", by, reset_ms: left, retry_ms: left, paused: now < pause.until })
  }

  /**
   * Decides a check that spends or peeks.
   * @param {Fields} check
   * @param {Decision} undecided
   */
  replace(check, undecided) {
    try {
      const decision = this.knownDenial(check) ?? this.#decide(check, this.#now())
      const cause = unanswered.get(undecided)
      if (cause) unanswered.set(decision, cause)
      return Object.assign(decision, { error: undecided.error })
    } catch (error) {
      if (!(error instanceof Invalid)) throw error
      return invalid(error.message)
    }
  }

  /**
   * Throws Invalid.
   * @param {string} text
   * @returns {Share}
   */
  shareOf(text) {
    return parseLimit(String(text), this.#instances)
  }

  /**
   * Extends the slots of a job, and says whether it has begun here.
   * @param {Fields} check
   */
  #renew(check) {
    const name = digest(check.key, check.id)
    const job = this.#jobs.get(name)
    if (!job) return false
    setLast(this.#jobs, name, job)
    for (const [counterName, counter] of this.#countersOf(check)) {
      if (counter.share.kind !== "concurrent") continue
      counter.spend(this.#now(), 1, ownPart(counter.share, check))
      setLast(this.#counters, counterName, counter)
    }
    return true
  }

  /** @param {Fields} check */
  #pause({ key, pause_ms }) {
    const [name, until] = [digest(key), this.#now() + pause_ms]
    const isValid = pause_ms > 0 && pause_ms <= MAX_PAUSE
    if (isValid && until > (this.#denials.get(name)?.until ?? 0)) this.#remember(name, { until, hits: 0, by: "pause" })
  }

  /**
   * @param {string} name
   * @param {KnownDenial} denial
   */
  #remember(name, denial) {
    setLast(this.#denials, name, denial)
    if (this.#denials.size <= MAX_LOCAL) return
    const [a, b] = this.#denials // of the two oldest, the one that lasts longer stays
    const [dropped, kept] = a[1].until < b[1].until ? [a, b] : [b, a]
    this.#denials.delete(dropped[0])
    setLast(this.#denials, ...kept)
  }

  /**
   * Returns the counters of a check by name. New ones are not stored, because a denial must not take memory. Throws
   * Invalid for what would make a local decision wrong.
   * @param {Fields} check
   */
  #countersOf({ key, limits, hits }) {
    if (!key || !Array.isArray(limits) || limits.length === 0) throw new Invalid("a check needs a key and limits")
    if (typeof (hits ?? 1) !== "number") throw new Invalid(`hits must be a number, got ${hits}`)
    return new Map(sharesOf(limits, this.#instances).map((share) => {
      const name = digest(key, share.counter)
      const counter = this.#counters.get(name) ?? this.#newCounter(share)
      counter.share = share // the count may differ from that of its last check
      return [name, counter]
    }))
  }

  /** @param {Share} share */
  #newCounter(share) {
    if (share.kind === "token_bucket") return new TokenBucket(share)
    if (this.#isLikeNode && share.text.includes("first_hit_window")) return new FirstHitWindow(share)
    return new Window(share, this.#isLikeNode)
  }

  /**
   * @param {Fields} check
   * @param {number} now
   */
  #decide(check, now) {
    const [byName, hits] = [this.#countersOf(check), check.hits ?? 1]
    const [counters, spends] = [[...byName.values()], hits > 0 || check.reserve]
    requireOwnParts(counters, check)
    const job = check.id ? digest(check.key, check.id) : ""
    const repeat = now < (this.#jobs.get(job)?.at ?? -Infinity) + REPEAT_FOR
    const denials = counters.flatMap((counter) => {
      const denial = denialBy(counter, check, now)
      return denial ? { counter, denial } : []
    })
    if (denials.length > 0 && !repeat && !check.charge) {
      for (const { counter, denial } of denials) counter.deniedUntil = Math.max(counter.deniedUntil, now + denial.retry_ms)
      return denials.map(({ denial }) => denial).sort((a, b) => Number(b.never) - Number(a.never) || b.retry_ms - a.retry_ms)[0]
    }
    if (spends && !repeat) {
      for (const [name, counter] of byName) {
        counter.spend(now, counter.share.countsHits ? hits : 1, ownPart(counter.share, check))
        setLast(this.#counters, name, counter)
      }
      while (this.#counters.size > MAX_LOCAL) this.#evict(now)
      if (job) setLast(this.#jobs, job, { at: now, hits })
      const [oldest] = this.#jobs.keys()
      if (this.#jobs.size > MAX_LOCAL) this.#jobs.delete(oldest)
    }
    const [tightest] = counters.map((counter) => stateOf(counter, now)).sort((a, b) => a.remaining - b.remaining)
    return Object.assign(tightest, { allowed: true, repeat })
  }

  /**
   * Drops an old counter, if possible one whose key is not waiting out a denial. A counter that is merely used up gets
   * no protection, because with a share of 1 a flood of keys leaves only those.
   * @param {number} now
   */
  #evict(now) {
    let spared = 0
    for (const [name, oldest] of this.#counters) {
      this.#counters.delete(name)
      if (now >= oldest.deniedUntil || spared++ === EVICTION_SAMPLE) return
      this.#counters.set(name, oldest)
    }
  }

  /**
   * @param {Fields} check
   * @param {boolean} isUndecided
   */
  #giveBack(check, isUndecided) {
    let counters
    try {
      counters = [...this.#countersOf(check).values()]
    } catch (error) {
      if (error instanceof Invalid) return // nothing was spent under such a limit
      throw error
    }
    const [now, name, { hits }] = [this.#now(), digest(check.key, check.id), check]
    if (!check.settle || counters.some(({ share }) => share.kind === "concurrent")) this.#denials.delete(digestOfCheck(check))
    const job = check.settle ? this.#jobs.get(name) : undefined
    if (job) this.#jobs.delete(name)
    for (const counter of counters) {
      const { share } = counter
      if (job && share.kind === "concurrent") counter.refund(now, 1, ownPart(share, check))
      else if (job && share.countsHits && hits > job.hits) counter.spend(now, hits - job.hits)
      else if (job && share.countsHits && hits < job.hits && now < job.at + share.ms) counter.refund(now, job.hits - hits)
      else if (isUndecided && hits < 0) counter.refund(now, share.countsHits ? -hits : 1, ownPart(share, check))
    }
  }
}

/**
 * @template T
 * @param {Map<string, T>} map
 * @param {string} name
 * @param {T} value
 */
function setLast(map, name, value) {
  map.delete(name)
  map.set(name, value)
}

/** @param {unknown[]} parts */
function digest(...parts) {
  return createHash("sha256").update(JSON.stringify(parts)).digest("base64")
}

/**
 * Identifies the checks that a denial applies to.
 * @param {Fields} check
 */
function digestOfCheck({ key, limits, value, tenant }) {
  try {
    limits = sharesOf([limits].flat(), 1).map(({ counter, rate, size }) => `${counter} ${rate} ${size}`).sort()
  } catch (error) {
    if (!(error instanceof Invalid)) throw error // a newer node may take a limit that this client cannot read
  }
  return digest(key, limits, value, tenant)
}

/**
 * Throws Invalid if a check spends, but does not name its slot or its distinct value.
 * @param {(Window | TokenBucket)[]} counters
 * @param {Fields} check
 */
function requireOwnParts(counters, check) {
  const spends = ((check.hits ?? 1) > 0 || check.reserve) && !check.settle && !check.renew
  for (const { share: { kind, text } } of spends ? counters : []) {
    if (kind === "concurrent" && !(check.reserve && check.id)) throw new Invalid(`${text} is a concurrency limit: use acquire`)
    if (kind === "distinct" && !check.value) throw new Invalid(`${text} counts distinct values: set value`)
  }
}

/**
 * Names the slot or the distinct value of a check.
 * @param {Share} share
 * @param {Fields} check
 */
function ownPart({ kind }, check) {
  if (kind === "concurrent") return digest(check.id)
  return kind === "distinct" ? digest(check.value) : undefined
}

/**
 * @param {Window | TokenBucket} counter
 * @param {number} now
 */
function stateOf(counter, now) {
  const [used, { text, size }] = [counter.used(now), counter.share]
  const reset = used > 0 ? counter.timeUntilFreed(now, Math.max(used - size, 0) + 1) : 0
  return new Decision({ via: "local", by: text, limit: size, remaining: Math.max(size - used, 0), reset_ms: Math.ceil(reset) })
}

/**
 * @param {Window | TokenBucket} counter
 * @param {Fields} check
 * @param {number} now
 */
function denialBy(counter, check, now) {
  const { share } = counter
  const cost = share.countsHits ? check.hits || 1 : 1
  const excess = counter.used(now, ownPart(share, check)) + cost - share.size
  if (excess <= 0) return undefined
  if (cost > share.wholeSize) return Object.assign(stateOf(counter, now), { never: true })
  const time = cost <= share.size ? counter.timeUntilFreed(now, excess) : 1000 // only a node can allow it
  return Object.assign(stateOf(counter, now), { retry_ms: Math.max(Math.ceil(time), 1) })
}

// -------------------------------------------------------------------------------------------------------------------------------
// memory.mjs: Stands in for the nodes of a client with the URL memory://.

const SLOT_POLL = 10 // how often a waiter looks for a free slot, because nothing wakes it
const MAX_MEMORY_KEY_BYTES = 512 // as at a node
const CHECK_FIELDS = [
  "key", "limits", "hits", "value", "id", "charge", "reserve", "settle", "renew", "receipt", "tenant", "weight", "headroom",
  "turn", "record", "rule", "pause_ms", "policy", "attributes", "render",
]

/** Returns a clock that follows Date, but only forward. Some fake timers, such as Vitest 2's, leave performance.now alone. */
function dateClock() {
  let [latest, elapsed] = [Date.now(), 0]
  return () => {
    const now = Date.now()
    elapsed += Math.max(now - latest, 0)
    latest = now
    return elapsed
  }
}

/**
 * Unlike a node, Intl also takes an offset, and a name in any case.
 * @param {string} name
 */
function isTimeZone(name) {
  try {
    const { timeZone } = new Intl.DateTimeFormat("en", { timeZone: name }).resolvedOptions()
    return /^[A-Z]/.test(name) && (timeZone === name || timeZone.toLowerCase() !== name.toLowerCase())
  } catch {
    return false
  }
}

class Memory {
  static #hasWarned = false // a test suite may have a client for each test
  #local = new Local(1, { isLikeNode: true, now: dateClock() })

  constructor() {
    if (!Memory.#hasWarned) warn("memory:// counts only in this process: use it for tests and local development")
    Memory.#hasWarned = true
  }

  reset() {
    this.#local = new Local(1, { isLikeNode: true, now: dateClock() })
  }

  /**
   * @param {string} feature
   * @returns {never}
   */
  refuse(feature) {
    throw new Error(`memory:// cannot apply ${feature}: start a node with \`stint serve\`, and use its URL`)
  }

  /**
   * Throws Invalid before it spends anything.
   * @param {Item[]} items
   */
  decideAll(items) {
    for (const { fields } of items) this.#validate(fields)
    return items.map(({ fields, wait }) => {
      const decision = Object.assign(this.#decide(fields), { via: "holder" })
      if (wait && !decision.allowed && decision.by.includes("concurrent")) decision.retry_ms = SLOT_POLL
      return decision
    })
  }

  /** @param {Item} item */
  async decideOne(item) {
    try {
      return this.decideAll([item])[0]
    } catch (error) {
      if (!(error instanceof Invalid)) throw error
      return invalid(error.message)
    }
  }

  /** @param {Fields} check */
  #validate(check) {
    if (check.attributes) this.refuse("a policy")
    if (check.tenant) this.refuse("fair share")
    if (String(check.limits).includes("lockout=")) this.refuse("a lockout")
    const unknown = Object.keys(check).find((name) => check[name] !== undefined && !CHECK_FIELDS.includes(name))
    if (unknown) throw new Invalid(`unknown field "${unknown}"; a check has ${CHECK_FIELDS.join(", ")}`)
    if (!check.key || Buffer.byteLength(check.key) > MAX_MEMORY_KEY_BYTES) throw new Invalid("a key must have 1 to 512 bytes")
    if (check.pause_ms === undefined) this.#local.validate(check)
    for (const [, zone] of String(check.limits).matchAll(/time_zone=([\w/+-]+)/g)) {
      if (!isTimeZone(zone)) throw new Invalid(`unknown time zone "${zone}": use a name such as Europe/Berlin`)
    }
  }

  /** @param {Fields} check */
  #decide(check) {
    const undecided = new Decision({ via: "unavailable" })
    const decision = this.#local.complete(check, undecided)
    if (decision !== undecided) return decision
    if (check.renew) return new Decision({ never: true }) // a reset has taken its slot
    if (check.pause_ms !== undefined) return this.#local.knownDenial(check) ?? new Decision({ allowed: true })
    const state = this.#local.replace({ key: check.key, limits: check.limits, hits: 0 }, undecided)
    return Object.assign(state, { allowed: true, retry_ms: 0, settled: Boolean(check.settle) })
  }
}

// -------------------------------------------------------------------------------------------------------------------------------
// outages.mjs: Reports the requests that have passed without a node.

const OUTAGE_PAUSE = 500 // an outage is reported once nothing has passed undecided for so long
const OUTAGE_FOR = 60_000 // or once it has lasted so long
const OUTAGE_GAP = 60_000 // a pause of this length begins a new outage
const REPORT_AGAIN_AFTER = 5000 // if no node has taken a report
const MAX_OUTAGES = 256 // in one report
const MAX_OUTAGE_SCOPES = 16 // keys and rules whose outages are kept apart
const MAX_KEY_BYTES = 512

/** Requests that have passed without a node. */
class Outage {
  id = randomUUID()
  requests = 0
  timeouts = 0
  first = performance.now()
  last = this.first

  /** @param {Fields} scope the policy, rule or key that all of them share */
  constructor(scope) {
    this.scope = scope
  }

  toJSON() {
    const { scope, id, requests, timeouts } = this
    const now = performance.now()
    const ageOf = (/** @type {number} */ at) => Math.floor(Math.min(Math.max(now - at, 0), 365 * DAY))
    return { ...scope, id, requests, timeouts, first_age_ms: ageOf(this.first), last_age_ms: ageOf(this.last) }
  }
}

/** Tells a node how many requests have passed undecided, so that usage reports show them as a gap. */
class Outages {
  /** @type {Set<Outages>} those that have something to report */
  static #running = new Set()
  static #flushAll = () => Outages.#running.forEach((outages) => outages.#flush())

  #cluster
  /** @type {Map<string, Outage>} by scope */
  #open = new Map()
  /** @type {Outage[]} these never change, because a node counts each ID once */
  #closed = []

  /** @param {Cluster} cluster */
  constructor(cluster) {
    this.#cluster = cluster
  }

  arePending() {
    return this.#open.size > 0 || this.#closed.length > 0
  }

  /**
   * @param {Fields} check
   * @param {boolean} hasTimedOut
   */
  add(check, hasTimedOut) {
    this.#close(({ last }) => performance.now() - last >= OUTAGE_GAP)
    const scope = this.#scopeOf(check)
    const outage = this.#open.get(JSON.stringify(scope)) ?? new Outage(scope)
    this.#open.set(JSON.stringify(scope), outage)
    outage.last = performance.now()
    outage.requests++
    if (hasTimedOut) outage.timeouts++
    if (!Outages.#running.has(this)) this.#run()
  }

  /**
   * Returns the narrowest scope for which there is room.
   * @param {Fields} check
   */
  #scopeOf({ key, policy, rule }) {
    const text = textOf(key) ?? ""
    const isValidKey = /^\P{C}+$/u.test(text) && Buffer.byteLength(text) <= MAX_KEY_BYTES
    const wide = text ? { rule: "inline" } : { policy: policy || undefined }
    const narrow = isValidKey ? { ...wide, key: text } : { rule, ...wide }
    const fits = (/** @type {Fields} */ scope, /** @type {number} */ room) => {
      return this.#open.has(JSON.stringify(scope)) || this.#open.size < room
    }
    if (fits(narrow, MAX_OUTAGE_SCOPES)) return narrow
    return fits(wide, 2 * MAX_OUTAGE_SCOPES) ? wide : {}
  }

  /** @param {(outage: Outage) => boolean} isDue */
  #close(isDue) {
    for (const [name, outage] of this.#open) {
      if (!isDue(outage) || this.#closed.length >= MAX_OUTAGES) continue
      this.#closed.push(outage)
      this.#open.delete(name)
    }
  }

  /** It does not keep the process alive. */
  async #run() {
    Outages.#running.add(this)
    process.off("beforeExit", Outages.#flushAll).once("beforeExit", Outages.#flushAll)
    while (this.arePending()) {
      await sleep(OUTAGE_PAUSE, undefined, { ref: false })
      const nodes = this.#cluster.nodes.filter((node) => node.failures === 0) // the probes find the others
      if (nodes.length === 0) continue
      this.#close(({ first, last }) => performance.now() >= Math.min(last + OUTAGE_PAUSE, first + OUTAGE_FOR))
      await this.#report(nodes, { timeout: this.#cluster.timeout, spent: 0, isBackground: true })
      if (this.#closed.length > 0) await sleep(REPORT_AGAIN_AFTER, undefined, { ref: false }) // a gateway may not pass the route
    }
    Outages.#running.delete(this)
  }

  /** Makes a last attempt, which takes a second at most. */
  #flush() {
    const nodes = [...this.#cluster.nodes].sort((a, b) => a.failures - b.failures)
    this.#close(() => true)
    this.#report(nodes, { timeout: Math.min(this.#cluster.timeout, 1000) / nodes.length, spent: 0 })
  }

  /**
   * @param {Node[]} nodes
   * @param {Clock} clock for each of them
   */
  async #report(nodes, clock) {
    const outages = [...this.#closed]
    for (const node of outages.length > 0 ? nodes : []) {
      if (!(await node.report(JSON.stringify({ outages }), this.#cluster.headers, { ...clock }))) continue
      this.#closed = this.#closed.filter((outage) => !outages.includes(outage))
      return
    }
  }
}

// -------------------------------------------------------------------------------------------------------------------------------
// cluster.mjs: Queues the calls of a client and its middleware, and sends them in batches.

const MAX_IN_FLIGHT = 4 // batches of one lane, each with at most one connection to a node
const MAX_BATCH_BYTES = 256 * 1024
const PROBE = { key: "stint-client-probe-0", limits: ["1/1s"] }
const PROBE_PAUSE = 250 // between two probes of a node that has failed
const PROBE_FOR = 60_000 // how long the probes go on after the application's last call
const LISTEN_FOR = 1000 // how long a node is polled for wakes after it has last given a place
const POLL_FOR = 250 // how long a node holds a poll for wakes

/** @typedef {{ item: Item, options: SendOptions, resolve(decision: Decision): void, reject(error: unknown): void }} Call */
/** @typedef {{ route: Route, first: unknown, isUpload: boolean, queue: Call[], workers: number, isStarting: boolean }} Lane */

/** How a client reaches the nodes. Time in its queues counts against no timeout, so a flood never fails open. */
class Cluster {
  counts = { checks: 0, failedOpen: 0, failedClosed: 0, localAllowed: 0, localDenied: 0 }
  listener = randomUUID() // names this client in its turns
  /** @type {Set<Wait>} */
  waits = new Set()
  /** @type {Lane[]} */
  #lanes = []
  /** @type {(() => void)[]} */
  #wholeQueue = []
  #wholeInFlight = 0
  #lastCall = 0
  #warned = new Set()
  #outages = new Outages(this)
  #traceContext

  /**
   * @param {Node[]} nodes
   * @param {Target} target
   * @param {string | undefined} onError
   * @param {number} instances
   * @param {(headers: Record<string, string>) => unknown} [traceContext]
   */
  constructor(nodes, { token, timeout = 1000, keyPrefix, isMemory }, onError, instances, traceContext) {
    this.keyPrefix = keyPrefix
    /** Replaces the nodes. */
    this.memory = isMemory ? new Memory() : undefined
    this.dns = new DNSNames(nodes, timeout)
    this.holders = new Holders(this.dns)
    /** @type {Record<string, string>} */
    this.headers = { "Content-Type": "application/json", ...(token && { "Stint-Token": token }) }
    if (nodes.length > 1 || this.dns.names.size > 0) this.headers["Stint-Holders"] = "true"
    this.timeout = timeout
    this.failsOpen = onError !== "deny" // "local" fails open where it knows no limit
    this.hasOnError = onError !== undefined // it then takes precedence over a policy's failure_mode
    this.isLocal = onError === "local"
    this.local = new Local(instances) // a middleware's limits and fallback use it too
    this.#traceContext = traceContext
  }

  /** The listed nodes, with the addresses of a name in its place. */
  get nodes() {
    return this.dns.nodes
  }

  /** Returns the headers of the caller's trace, if it has one. */
  trace() {
    if (!this.#traceContext) return undefined
    /** @type {Record<string, string>} */
    const headers = {}
    this.#traceContext(headers)
    const valid = Object.entries(headers).filter(([, value]) => /^[ -~]*$/.test(value))
    return valid.length > 0 ? Object.fromEntries(valid) : undefined
  }

  /**
   * Applies onError: "local" to the result of one attempt.
   * @param {Fields} check
   * @param {Decision} decision
   */
  complete(check, decision) {
    if (this.isLocal && !check.attributes) return this.local.complete(check, decision)
    if (this.isLocal && decision.via === "unavailable") {
      this.warnOnce('onError: "local" knows no limit for a check by attributes, so it is not enforced')
    }
    return decision
  }

  /**
   * Counts the final decision of a check, and returns it.
   * @param {Fields} check
   * @param {Decision} decision
   */
  count(check, decision) {
    if (check.settle || check.renew || check.pause_ms !== undefined) return decision
    this.counts.checks++
    if (decision.via === "unavailable") this.counts[decision.allowed ? "failedOpen" : "failedClosed"]++
    if (decision.via === "local") this.counts[decision.allowed ? "localAllowed" : "localDenied"]++
    const hasPassed = decision.allowed && (check.hits ?? 1) > 0
    if (hasPassed && unanswered.has(decision)) {
      this.#outages.add(usageScope(this.keyPrefix, check), unanswered.get(decision) === "timeout")
    }
    return decision
  }

  /** @param {string} text */
  warnOnce(text) {
    if (this.#warned.has(text) || this.#warned.size >= 100) return
    this.#warned.add(text)
    warn(text)
  }

  /** @param {string} error */
  undecided(error, hasTimedOut = false) {
    const decision = new Decision({ allowed: this.failsOpen, via: "unavailable", error })
    unanswered.set(decision, hasTimedOut ? "timeout" : "failure")
    return decision
  }

  /**
   * Returns the nodes to try, healthy ones first. If all are down, returns none so that calls fail fast.
   * @param {unknown} first
   */
  order(first) {
    const now = (this.#lastCall = performance.now())
    if (this.nodes.every((node) => node.isHealthy(now))) { // sorting takes longer than encoding a check
      const all = this.nodes.slice()
      for (let at = all.indexOf(/** @type {Node} */ (first)); at > 0; at--) [all[at - 1], all[at]] = [all[at], all[at - 1]]
      return all
    }
    const rank = (/** @type {Node} */ n) => 4 * Number(n.failures > 0) + 2 * Number(n !== first) + Number(n.drainingUntil > now)
    const nodes = this.nodes.filter((node) => node.downUntil <= now)
    return nodes.sort((a, b) => rank(a) - rank(b))
  }

  /**
   * Sends an item for the middleware.
   * @param {keyof typeof ROUTES} route
   * @param {Fields} fields
   * @param {{ attached?: Buffer, weight?: number, first?: unknown, trace?: Record<string, string> }} options
   */
  call(route, fields, { attached, weight = attached?.length ?? 0, first, trace } = {}) {
    fields = withKeyPrefix(this.keyPrefix, fields)
    const texts = fields.attributes && textsOf(fields.attributes)
    const sent = texts || attached ? { ...fields, attributes: texts, attached: attached?.length } : fields
    const json = route === "check" ? encodeCheck(sent) : JSON.stringify(route === "wait" ? fields.ticket : sent)
    return this.submit(ROUTES[route], { fields, json, attached, weight }, { first, trace })
  }

  /**
   * Queues an item. No timer is involved: those that arrive in one turn of the event loop leave together.
   * @param {Route} route
   * @param {Item} item
   * @param {SendOptions} options
   * @returns {Promise<Decision>}
   */
  submit(route, item, options) {
    if (this.memory) return this.memory.decideOne(item)
    const { first } = options
    const isUpload = route === ROUTES.begin && item.weight > 0 // it must not hold up other requests
    let lane = this.#lanes.find((lane) => lane.route === route && lane.first === first && lane.isUpload === isUpload)
    if (!lane) this.#lanes.push((lane = { route, first, isUpload, queue: [], workers: 0, isStarting: false }))
    if (!lane.isStarting && lane.workers < MAX_IN_FLIGHT) this.#startWorker(lane)
    const { queue } = lane
    return new Promise((resolve, reject) => queue.push({ item, options, resolve, reject }))
  }

  /**
   * Sends a batch that the application has made. Throws a TypeError if an item is invalid.
   * @param {Batch} batch
   */
  async sendWhole(batch) {
    if (this.#wholeInFlight < MAX_IN_FLIGHT) this.#wholeInFlight++
    else await new Promise((resolve) => this.#wholeQueue.push(() => resolve(undefined)))
    try {
      await this.#send(batch)
    } finally {
      const next = this.#wholeQueue.shift()
      if (next) next()
      else this.#wholeInFlight--
    }
  }

  /** @param {Lane} lane */
  #startWorker(lane) {
    lane.isStarting = true
    lane.workers++
    inNextTurn(() => this.#work(lane))
  }

  /** @param {Lane} lane */
  async #work(lane) {
    lane.isStarting = false
    while (lane.queue.length > 0) {
      let count = 0
      for (let size = 0; count < Math.min(lane.queue.length, lane.route.maxItems); count++) {
        size += lane.queue[count].item.json.length + lane.queue[count].item.weight
        if (count > 0 && size > MAX_BATCH_BYTES) break
      }
      const calls = lane.queue.splice(0, count).filter((call) => !call.options.signal?.aborted)
      const parts = lane.route === ROUTES.check && !lane.first ? this.holders.divide(calls) : [calls]
      const sending = parts.map((part) => this.#deliver(lane, part).catch((error) => part.forEach((call) => call.reject(error))))
      for (const delivery of sending) await delivery
    }
    if (--lane.workers === 0 && lane.first) this.#lanes.splice(this.#lanes.indexOf(lane), 1) // its node may leave a name
  }

  /**
   * A node rejects a request as a whole. It is then halved, so that one caller's input never fails another's.
   * @param {Lane} lane
   * @param {Call[]} calls
   */
  async #deliver(lane, calls) {
    const trace = calls.find((call) => call.options.trace)?.options.trace
    const batch = new Batch(this, lane.route, calls.map((call) => call.item), { first: lane.first, trace })
    let isRefused = false
    try {
      await this.#send(batch)
    } catch (error) {
      if (!(error instanceof Invalid)) throw error
      if (calls.length === 1) return calls[0].resolve(this.#refusal(error))
      isRefused = true
    }
    const mustHalve = calls.length > 1 && (isRefused || batch.isBusy)
    if (!mustHalve) return batch.decisions().forEach((decision, n) => calls[n].resolve(decision))
    const again = new Set(batch.pending)
    batch.decisions().forEach((decision, n) => again.has(n) || calls[n].resolve(decision))
    const rest = calls.filter((_, n) => again.has(n))
    for (const half of [rest.splice(0, rest.length >> 1), rest]) if (half.length > 0) await this.#deliver(lane, half)
  }

  /**
   * Returns the decision for an item that a node has rejected. The cause may be user input, so it is not thrown.
   * @param {Error} error
   */
  #refusal({ message }) {
    const aboutPolicies = /^checks\[\d+\]: ((?:no policy is loaded|several policies are loaded|unknown policy).*)/
    const reason = aboutPolicies.exec(message)?.[1]
    if (reason) {
      this.warnOnce(`onError decides the checks: ${reason}`) // the operator's mistake, not the caller's
      return this.undecided(reason)
    }
    return invalid(message)
  }

  /** @param {Batch} batch */
  async #send(batch) {
    await batch.send()
    for (const node of this.nodes) if (node.failures > 0 && !node.isProbed) this.#probe(node)
    if (this.holders.takeIdentification() && this.nodes.length > 1) for (const node of this.nodes) this.peek(node, PROBE)
  }

  /**
   * Sends a peek to one node, and returns whether that has responded. It does not keep the process alive.
   * @param {Node} node
   * @param {Fields} check
   */
  async peek(node, check) {
    const body = JSON.stringify({ checks: [{ ...check, hits: 0 }] })
    try {
      await node.ask(ROUTES.check, 1, body, this.headers, { timeout: this.timeout, spent: 0, isBackground: true })
      return true
    } catch {
      return false
    }
  }

  /**
   * Finds out when a node responds again, so that no caller has to. It does not keep the process alive.
   * @param {Node} node
   */
  async #probe(node) {
    node.isProbed = true
    const isAwaited = () => this.#outages.arePending() || performance.now() - this.#lastCall < PROBE_FOR
    while (node.failures > 0 && isAwaited() && this.nodes.includes(node)) {
      this.dns.refresh()
      if (await this.peek(node, PROBE)) {
        node.recover()
      } else {
        if (node.failures > 0) node.downUntil = performance.now() + this.timeout + PROBE_PAUSE + 2000
        await sleep(PROBE_PAUSE, undefined, { ref: false })
      }
    }
    node.isProbed = false
  }

  /**
   * Receives the wakes of all checks that wait through a node: their turn has come early, as when a slot is released.
   * A wake is only a hint, so a failure says nothing about the node. It does not keep the process alive.
   * @param {Node} node
   */
  async listen(node) {
    node.listenedUntil = performance.now() + LISTEN_FOR
    if (node.isPolled) return
    node.isPolled = true
    while (performance.now() < node.listenedUntil) {
      const next = performance.now() + POLL_FOR // a node that fails or shuts down responds at once
      const woken = await node.poll(this.listener, this.headers, this.timeout + POLL_FOR)
      for (const wait of this.waits) if (woken.has(wait.id)) wait.wake()
      if (woken.size === 0 && performance.now() < next) await sleep(next - performance.now(), undefined, { ref: false })
    }
    node.isPolled = false
  }
}

// -------------------------------------------------------------------------------------------------------------------------------
// denial-cache.mjs: Repeats a recent denial, so that a caller who keeps retrying causes no requests.

const DENIAL_FOR = 1000 // bounds how late the client notices a raised limit, or a refund through another client
const MAX_DENIALS = 4096

/** Has the latest denial of each key, for checks that have only a key, limits and hits. */
class DenialCache {
  /** It changes when a refund starts and when it ends. A denial that was in flight meanwhile may be out of date. */
  version = 0
  /** @type {Map<string, { limits: string, hits: number, received: number, until: number, decision: Decision }>} */
  #denials = new Map()

  /** @param {Fields} check */
  find(check) {
    const denial = this.#denials.get(check.key)
    if (!denial || !isPlain(check) || check.limits.join("\n") !== denial.limits || (check.hits ?? 1) < denial.hits) return
    const now = performance.now()
    if (now >= denial.until) return
    const left = (/** @type {number} */ ms) => Math.max(ms - Math.floor(now - denial.received), 0)
    const { reset_ms, retry_ms } = denial.decision
    return new Decision({ ...denial.decision, via: "denied-cache", reset_ms: left(reset_ms), retry_ms: left(retry_ms) })
  }

  /**
   * @param {Fields} check
   * @param {Decision} decision
   * @param {number} version from before the check was sent
   * @param {number} asked
   */
  store(check, decision, version, asked) {
    if (decision.allowed || !decision.by || version !== this.version || !isPlain(check)) return
    if (!this.#denials.delete(check.key) && this.#denials.size >= MAX_DENIALS) this.#denials.clear()
    const until = asked + (decision.never ? DENIAL_FOR : Math.min(decision.retry_ms - 1, DENIAL_FOR))
    const denial = { limits: check.limits.join("\n"), hits: check.hits ?? 1, received: performance.now(), until }
    this.#denials.set(check.key, { ...denial, decision: new Decision(decision) })
  }

  /**
   * Drops the denials of the keys that the items may refund or pause, before and after they are sent.
   * @template T
   * @param {Item[]} items
   * @param {() => Promise<T>} send
   */
  duringRefunds(items, send) {
    const refunds = items.filter(({ fields }) => fields.hits < 0 || fields.settle || fields.pause_ms)
    if (refunds.length === 0) return send()
    const drop = () => {
      this.version++
      for (const { fields } of refunds) this.#denials.delete(fields.key)
    }
    drop()
    return send().finally(drop)
  }
}

/** @param {Fields} check */
function isPlain(check) {
  const isOwn = (/** @type {string} */ name) => ["key", "limits", "hits"].includes(name) || check[name] === undefined
  return Object.keys(check).every(isOwn) && (check.hits ?? 1) > 0
}

// -------------------------------------------------------------------------------------------------------------------------------
// job.mjs: A job between its reservation and its settlement.

const MAX_HITS = 2 ** 32 - 1

/** A running job, returned by Client.acquire. End it by calling settle(). */
export class Job {
  #settle
  #timer

  /**
   * @param {() => Promise<Decision>} renew
   * @param {(cost?: number) => Promise<Decision>} settle
   * @param {string[]} limits
   * @param {Decision} decision
   */
  constructor(renew, settle, limits, decision) {
    this.decision = decision
    this.#settle = settle
    const lost = new AbortController()
    /** Aborted if the job's slot has expired and another job may hold it. Stop the work when that happens. */
    this.signal = lost.signal
    const places = [...limits.join("\n").matchAll(/concurrent\s+max=(\S+)/g)]
    const lasts = Math.min(...places.map(([, time]) => parseDuration(time)))
    if (places.length === 0 || ["unavailable", "full"].includes(decision.via)) return
    let ends = performance.now() + lasts
    this.#timer = setInterval(async () => {
      const asked = performance.now()
      const { allowed, via, never } = await renew()
      if (allowed && via !== "unavailable") ends = asked + lasts
      if (never || performance.now() >= ends) lost.abort()
    }, lasts / 3).unref()
  }

  /**
   * Reports the actual cost in hits and releases the slot. The cost defaults to the reserved amount. If no node
   * responds, the client retries for a minute.
   * @param {number} [cost]
   */
  settle(cost) {
    clearInterval(this.#timer)
    return this.#settle(cost)
  }
}

/**
 * Returns the hits of a settlement. An invalid one would leave the job's slot taken.
 * @param {unknown} cost
 */
function hitsOfCost(cost) {
  const hits = wholeOf(cost)
  if (typeof hits === "number" && hits >= 0) return Math.min(hits, MAX_HITS)
  if (hits !== undefined) warn(`a job's cost must be a number of at least 0, got ${hits}: charging the reserved hits`)
  return undefined
}

// -------------------------------------------------------------------------------------------------------------------------------
// response-parser.mjs: Parses the HTTP/1.1 response of a node, or of a proxy in front of it. It does no I/O.

const MAX_HEAD_BYTES = 64 << 10 // also of a line in a chunked body
const MAX_RESPONSE_BYTES = 64 << 20
const MAX_RECENT_HEADS = 8

/**
 * @typedef {object} NodeResponse
 * @property {number} status
 * @property {boolean} isJSON
 * @property {boolean} closes a node that is shutting down closes each connection
 * @property {number} idleFor how many milliseconds the server keeps an idle connection, or Infinity if it does not say
 * @property {string} text
 */

/** @typedef {"head" | "body" | "until close" | "chunk size" | "chunk" | "chunk end" | "trailers" | "done"} ParserState */
/** @typedef {Omit<NodeResponse, "text"> & { next: ParserState, size: number }} Head `size` is the most bytes to read next */

/** @type {{ text: string, head: Head }[]} The newest is first. */
const recentHeads = []

/** Parses one response. Its methods throw a SyntaxError if that is malformed, incomplete or too large. */
class ResponseParser {
  /** @type {ParserState} */
  #state = "head"
  #unread = ""
  #received = 0
  #body = ""
  #missing = 0 // bytes of the body, or of the current chunk
  /** @type {NodeResponse} */
  #response = { status: 0, isJSON: false, closes: false, idleFor: Infinity, text: "" }

  /**
   * Returns the response once it is complete.
   * @param {string} bytes has one character for each byte
   */
  push(bytes) {
    this.#received += bytes.length
    if (this.#received > MAX_RESPONSE_BYTES) throw malformed("it is larger than 64 MiB")
    this.#unread += bytes
    while (this.#state !== "done") {
      if (!this.#advance()) return undefined
    }
    return this.#finish()
  }

  /** Returns the response after the server has closed the connection. */
  end() {
    if (this.#state !== "until close") throw new SyntaxError("the connection closed before the response was complete")
    return this.#finish()
  }

  /** Says whether the connection can carry another request. Further bytes would pass for the response to that. */
  isReusable() {
    return this.#state === "done" && !this.#response.closes && this.#unread === ""
  }

  #finish() {
    this.#response.text = /[\x80-\xff]/.test(this.#body) ? Buffer.from(this.#body, "latin1").toString() : this.#body
    return this.#response
  }

  /** Returns false if it needs more bytes. */
  #advance() {
    const state = this.#state
    if (state === "body" || state === "chunk" || state === "until close") return this.#readContent()
    const ending = state === "head" ? "\r\n\r\n" : "\r\n"
    const at = this.#unread.indexOf(ending)
    const length = at < 0 ? this.#unread.length : at + ending.length
    if (length > MAX_HEAD_BYTES) throw malformed("its headers are larger than 64 KiB")
    if (state === "head" && !"HTTP/1.".startsWith(this.#unread.slice(0, 7))) throw malformed("it is not HTTP/1")
    if (at < 0) return false
    const text = this.#unread.slice(0, at)
    this.#unread = this.#unread.slice(length)
    if (state === "head") this.#readHead(text)
    else this.#readChunkLine(text)
    return true
  }

  #readContent() {
    const part = this.#unread.slice(0, this.#missing)
    this.#body += part
    this.#unread = this.#unread.slice(part.length)
    this.#missing -= part.length
    if (this.#missing > 0) return false
    this.#state = this.#state === "chunk" ? "chunk end" : "done"
    return true
  }

  /** @param {string} text */
  #readHead(text) {
    const { status, isJSON, closes, idleFor, next, size } = headOf(text)
    this.#response = { status, isJSON, closes, idleFor, text: "" }
    this.#expect(next, size)
  }

  /** @param {string} line */
  #readChunkLine(line) {
    if (this.#state === "trailers") {
      if (line === "") this.#state = "done"
    } else if (this.#state === "chunk end") {
      if (line !== "") throw malformed("a chunk is longer than its size")
      this.#state = "chunk size"
    } else {
      if (!/^[\da-f]{1,16}[ \t]*(;|$)/i.test(line)) throw malformed("the size of a chunk is invalid")
      const size = parseInt(line, 16)
      if (size === 0) this.#state = "trailers"
      else this.#expect("chunk", size)
    }
  }

  /**
   * @param {ParserState} state
   * @param {number} size
   */
  #expect(state, size) {
    if (size > MAX_RESPONSE_BYTES) throw malformed("it is larger than 64 MiB")
    this.#state = state
    this.#missing = size
  }
}

/**
 * A node's heads differ in little more than a few lengths, so most need no parsing.
 * @param {string} text
 */
function headOf(text) {
  for (const recent of recentHeads) if (recent.text === text) return recent.head
  const head = parseHead(text.toLowerCase())
  if (recentHeads.length === MAX_RECENT_HEADS) recentHeads.pop()
  recentHeads.unshift({ text, head })
  return head
}

/**
 * @param {string} text in lowercase
 * @returns {Head}
 */
function parseHead(text) {
  if (!/^http\/1\.[01] [1-9]\d\d( |\r|$)/.test(text)) throw malformed("its status line is invalid")
  if (/\r(?!\n)|(?<!\r)\n/.test(text)) throw malformed("a header has a line break")
  const status = Number(text.slice(9, 12))
  const isJSON = headerIn(text, "\r\ncontent-type:").includes("json")
  const connection = headerIn(text, "\r\nconnection:")
  const closes = text.startsWith("http/1.0") ? !connection.includes("keep-alive") : connection.includes("close")
  const idleSeconds = /timeout=(\d+)/.exec(headerIn(text, "\r\nkeep-alive:"))
  const idleFor = idleSeconds ? 1000 * Number(idleSeconds[1]) : Infinity
  /** @type {(next: ParserState, size?: number) => Head} */
  const followedBy = (next, size = 0) => ({ status, isJSON, closes: closes || next === "until close", idleFor, next, size })

  if (status < 200) return followedBy("head") // of the final response
  if (status === 204 || status === 304) return followedBy("done")
  if (headerIn(text, "\r\ntransfer-encoding:").endsWith("chunked")) return followedBy("chunk size")
  const length = headerIn(text, "\r\ncontent-length:")
  if (!length) return followedBy("until close", MAX_RESPONSE_BYTES)
  if (!/^\d{1,16}$/.test(length)) throw malformed("its Content-Length is invalid")
  return followedBy("body", Number(length))
}

/**
 * Returns the value of a header, or "". Repeated ones are joined with commas.
 * @param {string} head
 * @param {string} start of its line, with the line break before it
 */
function headerIn(head, start) {
  let joined = ""
  for (let at = head.indexOf(start); at >= 0; at = head.indexOf(start, at + 1)) {
    const end = head.indexOf("\r\n", at + start.length)
    const value = head.slice(at + start.length, end < 0 ? head.length : end).trim()
    joined = joined ? `${joined},${value}` : value
  }
  return joined
}

/** @param {string} reason */
function malformed(reason) {
  return new SyntaxError(`malformed response: ${reason}`)
}

// -------------------------------------------------------------------------------------------------------------------------------
// pool.mjs: Sends requests to one node over kept connections. node:http would take longer for each than the node does.

const IDLE_FOR = 60_000 // an idle connection is closed after this time
const IDLE_MARGIN = 1000 // and this long before the time that its server has announced
const LATE_TICKS = 5
const IS_NODE = !process.versions.bun && !process.versions.deno // those mishandle onread, and may lack resetAndDestroy

// All connections read into this buffer, and copy the bytes out at once.
const readBuffer = Buffer.allocUnsafe(64 << 10)

/**
 * @typedef {object} Clock
 * @property {number} timeout
 * @property {number} spent
 * @property {boolean} [isBackground] the request does not keep the process alive
 * @property {() => void} [onLate] runs if a quarter of the timeout passes without a response
 */

/**
 * @typedef {object} InFlight a request that awaits its response
 * @property {ResponseParser} parser
 * @property {Clock} clock
 * @property {number} ticks
 * @property {(response: NodeResponse) => void} resolve
 * @property {(failure: Failure) => void} reject
 */

/** The connections to one node. The client bounds how many are in use. */
class Pool {
  /** @type {string[]} What to connect to if it has a dnsName. TLS and the Host header keep the name. */
  ips = []
  /** @type {Connection[]} */
  #idle = []
  /** @type {{ headers?: Record<string, string>, lines: string }} Most requests have the same object of headers. */
  #latest = { lines: "" }
  #options
  #ownLines

  /**
   * @param {URL} url
   * @param {import("node:https").AgentOptions} [tls]
   */
  constructor(url, tls) {
    const host = url.hostname.replace(/^\[|\]$/g, "")
    this.isTLS = url.protocol === "https:"
    const port = Number(url.port || (this.isTLS ? 443 : 80))
    const autoSelectFamily = true // Node.js 18 would try only the first address, such as ::1 for localhost
    this.#options = { host, port, servername: net.isIP(host) ? undefined : host, autoSelectFamily, ...tls }
    const isRedirected = ["host", "path", "socket", "lookup"].some((option) => option in (tls ?? {}))
    /** Is empty for an IP address, and if the options decide where connections go. */
    this.dnsName = net.isIP(host) || isRedirected ? "" : host
    this.#ownLines = `Host: ${url.host}\r\n`
    if (url.username || url.password) { // for a proxy in front of the node
      const credentials = Buffer.from(decodeURIComponent(`${url.username}:${url.password}`))
      this.#ownLines += `Authorization: Basic ${credentials.toString("base64")}\r\n`
    }
  }

  closeIdle() {
    closeAll(this.#idle)
  }

  /**
   * Rejects with a Failure. Throws a TypeError if a header is invalid.
   * @param {string} path
   * @param {string | Buffer} body
   * @param {Record<string, string>} headers must not change afterward
   * @param {Clock} clock
   */
  post(path, body, headers, clock) {
    if (headers !== this.#latest.headers) this.#latest = { headers, lines: this.#ownLines + linesOf(headers) }
    const head = `POST ${path} HTTP/1.1\r\n${this.#latest.lines}Content-Length: ${Buffer.byteLength(body)}\r\n\r\n`
    const connection = this.#idle.pop() ?? this.#connect()
    return connection.exchange(typeof body === "string" ? head + body : Buffer.concat([Buffer.from(head), body]), clock)
  }

  #connect() {
    const { ips } = this
    if (this.dnsName && ips.length === 0) throw new Unreachable("the name has no address", "unsent")
    /** @type {net.TcpNetConnectOpts} */
    const options = { ...this.#options }
    if (ips.length === 1) options.host = ips[0]
    if (ips.length > 1) options.lookup = lookupOf(ips)
    return new Connection(this.isTLS, options, this.#idle, () => this.ips !== ips)
  }
}

/**
 * Returns a lookup that finds these addresses, among which a socket then chooses.
 * @param {string[]} ips
 * @returns {net.LookupFunction}
 */
function lookupOf(ips) {
  const all = ips.map((address) => ({ address, family: net.isIP(address) }))
  return (_, options, done) => inNextTurn(() => (options.all ? done(null, all) : done(null, all[0].address, all[0].family)))
}

/** @param {Connection[]} idle */
function closeAll(idle) {
  for (const connection of idle.splice(0)) connection.close()
}

/** @param {Record<string, string>} headers */
function linesOf(headers) {
  let lines = ""
  for (const [name, value] of Object.entries(headers)) {
    validateHeaderName(name)
    validateHeaderValue(name, value)
    lines += `${name}: ${value}\r\n`
  }
  return lines
}

/** Carries one request at a time. Between two, it is in its pool's list of idle connections. */
class Connection {
  /** @type {InFlight | undefined} */
  #inFlight
  #isConnected = false // until then, no node can have got the request
  #isKept = false // it has carried an earlier request
  #idleUntil = 0
  #isExpiring = false // its timer is set for #idleUntil
  /** @type {NodeJS.Timeout | undefined} It outlasts a request, because restarting it is cheaper than making one. */
  #timer
  #timerDelay = 0
  #idle
  #hasMoved
  #socket
  /** @type {net.Socket | undefined} below #socket or the same, if it can be reset */
  #tcp

  /**
   * @param {boolean} isTLS
   * @param {net.TcpNetConnectOpts} options
   * @param {Connection[]} idle
   * @param {() => boolean} hasMoved whether a lookup has replaced the addresses in the options
   */
  constructor(isTLS, options, idle, hasMoved) {
    const callback = (/** @type {number} */ size) => {
      this.#receive(readBuffer.toString("latin1", 0, size))
      return true
    }
    this.#idle = idle
    this.#hasMoved = hasMoved
    // To try a name's next address, a socket replaces its handle, and TLS would not follow.
    const keepsHandle = !isTLS || net.isIP(options.host ?? "") !== 0
    if (IS_NODE && keepsHandle && !("socket" in options) && !("path" in options)) {
      this.#tcp = net.connect(isTLS ? options : { ...options, onread: { buffer: readBuffer, callback } })
    }
    /** @type {net.Socket} */
    const socket = isTLS ? nodeTLS.connect({ socket: this.#tcp, ...options }) : this.#tcp ?? net.connect(options)
    socket.setNoDelay(true).setKeepAlive(true, 1000)
    socket.once(isTLS ? "secureConnect" : "connect", () => (this.#isConnected = true))
    socket.on("data", (part) => this.#receive(part.toString("latin1"))) // without onread
    socket.on("end", () => this.#receive(undefined))
    socket.on("error", (/** @type {NodeJS.ErrnoException} */ error) => this.#fail(error.message || String(error.code)))
    socket.on("close", () => this.#fail("the connection closed"))
    this.#socket = socket
  }

  /**
   * @param {string | Buffer} request
   * @param {Clock} clock
   * @returns {Promise<NodeResponse>}
   */
  exchange(request, clock) {
    return new Promise((resolve, reject) => {
      this.#inFlight = { parser: new ResponseParser(), clock, ticks: 0, resolve, reject }
      this.#socket.write(request)
      if (clock.isBackground) this.#socket.unref()
      else this.#socket.ref()
      this.#tickIn(clock.timeout / TICKS)
    })
  }

  /** @param {string | undefined} bytes is undefined if the server has closed the connection */
  #receive(bytes) {
    if (!this.#inFlight) return this.close() // the next request must not take them for its response
    const { parser, resolve } = this.#inFlight
    let response
    try {
      response = bytes === undefined ? parser.end() : parser.push(bytes)
    } catch (error) {
      return this.#fail(/** @type {Error} */ (error).message)
    }
    if (!response) return
    const isIdleTimeout = this.#isKept && response.status === 408 && !response.isJSON // a proxy's, sent before it closes
    if (isIdleTimeout) return this.#fail("the connection was idle for too long")
    this.#inFlight = undefined
    resolve(response)
    const idleFor = Math.min(response.idleFor - IDLE_MARGIN, IDLE_FOR)
    // A server may refuse a body before it has read that. TLS reports a finished write late, so the status goes first.
    const isRequestSent = response.status < 300 || this.#socket.writableLength === 0
    if (!parser.isReusable() || !isRequestSent || idleFor <= 0) return this.close()
    this.#isKept = true
    this.#isExpiring = false
    this.#idleUntil = performance.now() + idleFor
    this.#socket.unref()
    this.#idle.push(this)
  }

  /** @param {number} delay */
  #tickIn(delay) {
    if (this.#timer && delay === this.#timerDelay) {
      this.#timer.refresh()
      return
    }
    stopTimer(this.#timer)
    this.#timer = startTimer(() => this.#tick(), delay).unref()
    this.#timerDelay = delay
  }

  /**
   * A timeout counts only time in which the event loop runs. After a stall, a plain timer would fire before the loop has
   * read the response that arrived long ago.
   */
  #tick() {
    if (!this.#inFlight) {
      if (this.#isExpiring) return this.close()
      this.#isExpiring = true
      return this.#tickIn(Math.min(Math.max(this.#idleUntil - performance.now(), 1), IDLE_FOR))
    }
    const { clock } = this.#inFlight
    const ticks = ++this.#inFlight.ticks
    clock.spent += clock.timeout / TICKS
    if (ticks === TICKS) return this.#fail("request timed out", true)
    if (!this.#isConnected && this.#hasMoved()) return this.#fail("its address has changed")
    if (ticks === LATE_TICKS) clock.onLate?.()
    this.#tickIn(clock.timeout / TICKS)
  }

  /** @param {string} message */
  #fail(message, hasTimedOut = false) {
    const FirstFailure = this.#isConnected ? Failure : Unreachable
    const Kind = this.#isKept ? StaleConnection : FirstFailure
    if (this.#inFlight && this.#isKept) closeAll(this.#idle) // most are older, so they have probably met the same fate
    this.#inFlight?.reject(new Kind(message, this.#isConnected ? "unknown" : "unsent", hasTimedOut))
    this.#inFlight = undefined
    // After a plain close, the kernel could deliver the request when its retry has long counted.
    if (hasTimedOut && this.#isConnected) this.#tcp?.resetAndDestroy()
    this.close()
  }

  close() {
    stopTimer(this.#timer)
    this.#socket.destroy()
    const at = this.#idle.indexOf(this)
    if (at >= 0) this.#idle.splice(at, 1)
  }
}

// -------------------------------------------------------------------------------------------------------------------------------
// url.mjs: Reads a client's URL or its list of addresses.
// No error quotes them, because any part of a malformed one may be a token.

/**
 * @typedef {object} Target what a URL says
 * @property {string[]} addresses
 * @property {boolean} [isMemory]
 * @property {string} [token]
 * @property {number} [timeout] in milliseconds
 * @property {string} [keyPrefix]
 */

const ADDRESS_STARTS = new Map([["stint", ""], ["http", ""], ["stints", "https://"], ["https", "https://"], ["memory", ""]])
const HOST_AND_PORT = /^(?:\[[^\]]+\]|[^\s:#[\]]+):(\d{1,5})$/
const ONLY_HOST = /^(?:\[[^\]]+\]|[\w.-]+)$/
const DEFAULT_PORT = 7070 // only with our own schemes, because http:// implies another
const NO_NODE = "list at least one node, such as 10.0.0.1:7070"

/**
 * Throws a TypeError. One table of cases tests all clients.
 * @param {string | readonly string[] | undefined} given
 * @returns {Target}
 */
function targetOf(given) {
  if (!given || given.length === 0) throw new TypeError(`the URL or list of addresses is empty: ${NO_NODE}`)
  if (!Array.isArray(given)) return parseURL(String(given))
  /** @type {Target[]} */
  const targets = given.map((entry) => (/^\s*(stints?|memory):\/\//i.test(entry) ? parseURL(entry) : { addresses: [entry] }))
  const settings = new Set(targets.map((target) => JSON.stringify({ ...target, addresses: undefined })))
  if (settings.size > 1) throw badURL("the entries of the list have different settings, so pass one URL as a string")
  return { ...targets[0], addresses: targets.flatMap((target) => target.addresses) }
}

/**
 * Reads the address of one node. Throws a TypeError.
 * @param {string} address
 */
function nodeURL(address) {
  const whole = String(address).includes("://") ? address.trimStart() : `http://${address}`
  const error = new TypeError("invalid node address: use HOST:PORT, or https://HOST:PORT for TLS")
  // Kubernetes writes the address of a service with tcp://.
  if (!/^(https?|tcp):\/\/([^/?#]*@)?[^@]*:\d+\/?$/i.test(whole)) throw error
  try {
    return new URL(whole)
  } catch {
    throw error // that of URL has the address
  }
}

/**
 * @param {string} url
 * @returns {Target}
 */
function parseURL(url) {
  const parts = /^(?:([^:/]*):\/\/)?(?:([^?]*)@)?([^?]*?)\/?(?:\?(.*))?$/s.exec(url.trim()) ?? []
  const [, scheme = "stint", credentials = "", location = "", query = ""] = parts
  const start = ADDRESS_STARTS.get(scheme.toLowerCase())
  if (start === undefined) throw badURL("its scheme must be stint://, stints:// for TLS, or memory://")
  const options = optionsIn(query)
  if (scheme.toLowerCase() === "memory") {
    if (location || credentials) throw badURL("memory:// takes no address")
    return { addresses: [], isMemory: true, ...options }
  }
  const hosts = location.split(",").map((host) => host.trim().replace(`${scheme}://`, "")).filter(Boolean)
    .map((host) => (/^stints?$/i.test(parts[1] ?? "") && ONLY_HOST.test(host) ? `${host}:${DEFAULT_PORT}` : host))
  if (hosts.length === 0) throw badURL(NO_NODE)
  for (const [at, host] of hosts.entries()) {
    if (host.includes("/")) throw badURL("it has one scheme and no path")
    const port = Number(HOST_AND_PORT.exec(host)?.[1])
    if (!(port >= 1 && port <= 65535)) throw badURL(`address ${at + 1} is not HOST:PORT, such as 10.0.0.1:7070`)
  }
  return { addresses: hosts.map((host) => start + host), token: tokenIn(credentials), ...options }
}

/** @param {string} credentials may start with a colon, as those for Redis do */
function tokenIn(credentials) {
  if (credentials.includes("://")) throw badURL("it has one scheme and one token, before the first address")
  const token = credentials.replace(/^:/, "").replace(/%([\da-f]{2})/gi, (_, hex) => String.fromCharCode(parseInt(hex, 16)))
  if (/[^ -~]/.test(token)) throw badURL("its token must be printable ASCII")
  return token || undefined
}

/** @param {string} query */
function optionsIn(query) {
  const { key_prefix: keyPrefix, timeout: seconds, ...unknown } = Object.fromEntries(new URLSearchParams(query))
  if (Object.keys(unknown).length > 0) throw badURL("its query takes only key_prefix and timeout")
  if (keyPrefix && !/^[\w.:/-]{1,32}$/.test(keyPrefix)) throw badURL("key_prefix must have up to 32 letters, digits and _.:/-")
  const timeout = seconds === undefined ? undefined : Number(seconds) * 1000
  if (timeout !== undefined && !(timeout > 0 && timeout < Infinity)) throw badURL("timeout must be a positive number of seconds")
  return { keyPrefix: keyPrefix || undefined, timeout }
}

/** @param {string} reason */
function badURL(reason) {
  return new TypeError(`invalid Stint URL: ${reason}`)
}

// -------------------------------------------------------------------------------------------------------------------------------
// node.mjs: Sends requests to one node, and keeps its health.

const DRAINING_FOR = 10_000 // how long other nodes are preferred to one that shuts down
const OMIT_AUTO_IDS_FOR = 60_000 // after that, the node may have been upgraded

/** One node. After a failure it is tried last. Once a probe has failed too, it is down, and no call waits for it. */
class Node {
  name = "" // in its cluster, as its latest response to a check has it
  failures = 0 // since the last response
  why = "" // describes the last failure
  isProbed = false
  downUntil = 0 // it lapses if the probes stop
  drainingUntil = 0
  lacksTicketsUntil = 0
  omitsAutoIDsUntil = 0 // a node of 0.9.0 uses every one, which costs it its leases and fills its table
  listenedUntil = 0
  isPolled = false
  #pool
  #fullAddress
  #tls

  /**
   * @param {string} address
   * @param {import("node:https").AgentOptions} [tls]
   * @param {string} [ip]
   */
  constructor(address, tls, ip = "") {
    this.#fullAddress = address
    this.#tls = tls
    this.#pool = new Pool(nodeURL(address), tls)
    this.dnsName = this.#pool.dnsName
    if (ip) this.moveTo([ip])
    this.isTLS = this.#pool.isTLS
    /** For messages, so it has no credentials. */
    this.address = address.replace(/[^/]*@/, "") + (ip && ` at ${ip}`)
  }

  /**
   * @param {string} ip one of the addresses of its DNS name
   * @returns {Node}
   */
  at(ip) {
    return new Node(this.#fullAddress, this.#tls, ip)
  }

  /** The addresses of its DNS name. There are none until that is resolved, and once the node has left it. */
  get ips() {
    return this.#pool.ips
  }

  /** @param {string[]} ips */
  moveTo(ips) {
    this.#pool.ips = ips
  }

  hasAddress() {
    return !this.dnsName || this.ips.length > 0
  }

  /** @param {number} now */
  isHealthy(now) {
    return this.failures === 0 && this.drainingUntil <= now
  }

  closeIdle() {
    this.#pool.closeIdle()
  }

  /**
   * Returns the answers to `count` items, and the names of their holders. Throws Invalid or Failure.
   * @param {Route} route
   * @param {number} count
   * @param {string | Buffer} body
   * @param {Record<string, string>} headers
   * @param {Clock} clock
   * @returns {Promise<{ answers: Fields[], holders: unknown }>}
   */
  async ask(route, count, body, headers, clock) {
    const { status, isJSON, closes, text } = await this.#pool.post(route.path, body, headers, clock)
    let fields = {}
    try {
      if (isJSON) fields = JSON.parse(text) // or a proxy's error page
    } catch (error) {
      throw new Failure(`malformed response: ${/** @type {Error} */ (error).message}`, "unknown")
    }
    const { [route.answers]: answers, detail, node, holders, auto_ids } = /** @type {Fields} */ (fields ?? {})
    if (closes) this.drainingUntil = performance.now() + DRAINING_FOR // it is shutting down
    if (typeof node === "string") this.name = node
    if (Array.isArray(answers) && answers.length === count) {
      const lacksBudget = !auto_ids && route === ROUTES.check && body.includes('"id":"(auto)')
      if (lacksBudget) this.omitsAutoIDsUntil = performance.now() + OMIT_AUTO_IDS_FOR
      return { answers, holders }
    }
    const problem = String(detail ?? `unexpected status ${status} ${STATUS_CODES[status]}`)
    if (status === 400 || status === 413) throw new Invalid(problem)
    if (status === 404 && route !== ROUTES.check) throw new Failure(problem, "unsupported")
    if (status === 408 || (status === 503 && problem.includes("large requests"))) throw new Failure(problem, "busy")
    throw new Failure(problem, (status >= 300 && status < 500) || status === 503 ? "unsent" : "unknown")
  }

  /**
   * Returns the IDs of a listener's turns that were woken, or none after a failure.
   * @param {string} listener
   * @param {Record<string, string>} headers
   * @param {number} timeout
   * @returns {Promise<Set<string>>}
   */
  async poll(listener, headers, timeout) {
    const clock = { timeout, spent: 0, isBackground: true }
    try {
      const { text } = await this.#pool.post("/v1/wakes", JSON.stringify({ listener }), headers, clock)
      return new Set(JSON.parse(text).woken)
    } catch {
      return new Set()
    }
  }

  /**
   * Reports outages, and returns false if they should be sent again.
   * @param {string} body
   * @param {Record<string, string>} headers
   * @param {Clock} clock
   */
  async report(body, headers, clock) {
    try {
      const { status, text } = await this.#pool.post("/v1/undecided", body, headers, clock)
      if (status === 400) warn(`usage reports will not show an outage: ${text}`)
      return status === 204 || status === 400
    } catch {
      return false
    }
  }

  /** @param {string} why */
  fail(why) {
    this.why = why
    if (this.failures++ === 0) warn(why)
  }

  recover() {
    if (this.downUntil > 0) warn(`${this.address} responds again`)
    this.failures = this.downUntil = 0
  }
}

// -------------------------------------------------------------------------------------------------------------------------------
// client.mjs: The client that applications call.

/** Sends checks to the nodes of one cluster. Concurrent checks share requests, and a denial is cached for up to a second. */
export class Client {
  #cluster
  #denials = new DenialCache()
  #settling = 0 // the number of settlements being retried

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
  constructor(addresses, { token, timeout, onError, instances = 1, tls, traceContext, ...unused } = {}) {
    if (Object.keys(unused).length > 0) warn(`Client does not use the option ${Object.keys(unused).join(", ")}`)
    if (![undefined, "allow", "deny", "local"].includes(onError)) {
      throw new TypeError(`onError must be "allow", "deny" or "local", got ${onError}`)
    }
    if (!Number.isInteger(instances) || instances < 1) {
      throw new TypeError(`instances must be an integer of at least 1, got ${JSON.stringify(instances)}`)
    }
    const target = targetOf(addresses)
    const nodes = target.addresses.map((address) => new Node(address, tls))
    if (tls && nodes.length > 0 && !nodes.some((node) => node.isTLS)) {
      warn("tls is set, but nothing is encrypted: start the URL with stints://, or each address with https://")
    }
    nodes.push(...nodes.splice(0, Math.floor(Math.random() * nodes.length))) // spreads the load across the nodes
    const settings = { ...target, token: token || target.token, timeout: timeout ?? target.timeout }
    this.#cluster = new Cluster(nodes, settings, onError, instances, traceContext)
    Object.defineProperty(this, Symbol.for("stint.cluster"), { value: this.#cluster }) // for the middleware
  }

  /**
   * Spends hits under all limits or none. Other options are sent as fields of the check.
   * @param {Value} key
   * @param {string | readonly string[]} limits
   * @param {CheckFields & Waiting} options
   */
  allow(key, limits, { wait, signal, ...more } = {}) {
    return this.#decide({ key, limits: listOf(limits), ...more }, wait, signal)
  }

  /**
   * Checks a request against the nodes' policy, given its method, path, host, ip and other attributes.
   * @param {Attributes} attributes
   * @param {{ policy?: string, render?: boolean, hits?: number } & Waiting} options
   */
  check(attributes, { wait, signal, ...more } = {}) {
    return this.#decide({ attributes, ...more }, wait, signal)
  }

  /**
   * Starts a job by reserving hits, or a slot under a limit such as "20 concurrent max=5m".
   * Throws Denied if the limits do not allow it within `wait` ms. Other options are sent as fields of the check.
   * @param {Value} key
   * @param {string | readonly string[]} limits
   * @param {Pick<CheckFields, "hits" | "id" | "value" | "tenant" | "weight"> & Waiting} options
   */
  async acquire(key, limits, { hits, wait, signal, id = randomUUID(), ...more } = {}) {
    const check = { key, limits: listOf(limits), id, ...more }
    const renew = () => this.#decide({ ...check, renew: true }).catch((error) => this.#failedInBackground(error))
    const settle = (/** @type {number | undefined} */ cost) => this.#settle({ ...check, settle: true, hits: hitsOfCost(cost) })
    const decision = await this.#decide({ ...check, hits, reserve: true }, wait, signal).catch((error) => {
      settle(0).catch(() => {}) // a node may have made the reservation
      throw error
    })
    if (decision.allowed) return new Job(renew, settle, check.limits, decision)
    if (["unavailable", "local"].includes(decision.via)) await settle(0) // a node may have made the reservation anyway
    throw new Denied(decision)
  }

  /**
   * Makes the whole cluster deny a key for up to an hour, and spends nothing. The latest deadline wins. Returns whether
   * the key is paused. If that has failed, a warning says why.
   * @param {Value} key
   * @param {number} ms
   */
  async pause(key, ms) {
    const { paused, error } = await this.#decide({ key, hits: 0, pause_ms: Math.min(Math.max(ms, 0), MAX_PAUSE) })
    if (error && !paused) warn(`cannot pause a key: ${error}`)
    return paused
  }

  /**
   * Sends up to 1000 checks in the API's format. If one is invalid, throws a TypeError and spends nothing.
   * @param {Check[]} checks
   * @returns {Promise<Decision[]>}
   */
  async batch(checks) {
    const items = checks.map((check) => this.#itemOf(check))
    const batch = new Batch(this.#cluster, ROUTES.check, items, { trace: this.#cluster.trace() })
    await this.#denials.duringRefunds(items, () => this.#cluster.sendWhole(batch))
    const decisions = batch.decisions().map((decision, n) => this.#cluster.complete(items[n].fields, decision))
    return decisions.map((decision, n) => this.#cluster.count(checks[n], decision))
  }

  /**
   * Returns how many checks this client has decided, and how many of them were allowed or denied because no node could
   * decide: by the failure mode, or by a local limit. Requests through middleware count as checks.
   * @returns {{ checks: number, failedOpen: number, failedClosed: number, localAllowed: number, localDenied: number }}
   */
  stats() {
    return { ...this.#cluster.counts }
  }

  /** Clears the counters, slots and pauses of a memory:// client. Any other client throws. */
  reset() {
    if (!this.#cluster.memory) throw new Error("reset() needs a memory:// client: in a cluster, run `stint reset`")
    this.#cluster.memory.reset()
  }

  /** @param {Check} check */
  #itemOf(check) {
    return itemOfCheck(withKeyPrefix(this.#cluster.keyPrefix, check))
  }

  /**
   * @param {Check} check
   * @param {number} wait
   * @param {AbortSignal} [signal]
   * @returns {Promise<Decision>}
   */
  async #decide(check, wait = 0, signal = undefined) {
    signal?.throwIfAborted()
    const [item, options] = [this.#itemOf(check), { trace: this.#cluster.trace(), signal }]
    const deciding = wait > 0 ? this.#wait(item, options, wait) : this.#ask(item, options)
    return this.#cluster.count(check, await untilAborted(deciding, signal))
  }

  /**
   * Repeats a check until its decision is final.
   * @param {Item} item
   * @param {SendOptions} options
   * @param {number} time
   */
  async #wait(item, { trace, signal }, time) {
    const cluster = this.#cluster
    const wait = new Wait(cluster, item, time)
    signal?.addEventListener("abort", wait.wake)
    try {
      for (;;) {
        // It goes without the signal, because only its decision tells whether there is a place to give up.
        const answer = await this.#denials.duringRefunds([item], () => cluster.submit(ROUTES.check, wait.item, { trace }))
        const decision = wait.complete(answer)
        const pause = wait.record(decision)
        if (pause === undefined) return decision
        await wait.sleep(pause)
        signal?.throwIfAborted()
      }
    } finally {
      signal?.removeEventListener("abort", wait.wake)
      wait.end()
    }
  }

  /**
   * @param {Item} item
   * @param {SendOptions} options
   */
  async #ask(item, options) {
    const denials = this.#denials
    const cached = denials.find(item.fields)
    if (cached) return cached
    const [version, asked] = [denials.version, performance.now()]
    const decision = await denials.duringRefunds([item], () => this.#cluster.submit(ROUTES.check, item, options))
    if (!this.#cluster.memory) denials.store(item.fields, decision, version, asked)
    return this.#cluster.complete(item.fields, decision)
  }

  /**
   * Settles a job. If no node can decide, retries in the background.
   * @param {Check} check
   */
  async #settle(check) {
    const decision = await this.#decide(check)
    if (decision.via === "unavailable" && this.#settling < 1000) {
      this.#settling++
      this.#settleLater(check, performance.now() + 60_000)
    }
    return decision
  }

  /**
   * Retries once a second until `end`. After that, the reserved hits stay spent and the slot expires.
   * @param {Check} check
   * @param {number} end
   */
  #settleLater(check, end) {
    const again = async () => {
      const { via } = await this.#decide(check).catch((error) => this.#failedInBackground(error))
      if (via === "unavailable" && performance.now() < end) this.#settleLater(check, end)
      else this.#settling--
    }
    setTimeout(again, 1000).unref()
  }

  /**
   * Nobody awaits such a call, so its rejection would end the process. A traceContext may throw outside a request.
   * @param {unknown} error
   */
  #failedInBackground(error) {
    this.#cluster.warnOnce(`cannot renew or settle a job: ${error}`)
    return this.#cluster.undecided(String(error))
  }
}

/**
 * @template T
 * @param {Promise<T>} work
 * @param {AbortSignal} [signal]
 * @returns {Promise<T>}
 */
function untilAborted(work, signal) {
  if (!signal) return work
  return new Promise((resolve, reject) => {
    const abort = () => reject(signal.reason)
    signal.addEventListener("abort", abort, { once: true })
    work.then(resolve, (error) => reject(signal.aborted ? signal.reason : error))
      .finally(() => signal.removeEventListener("abort", abort))
  })
}

/**
 * Array.flat alone would take a microsecond.
 * @param {string | readonly string[]} limits
 */
function listOf(limits) {
  return typeof limits === "string" ? [limits] : [limits].flat()
}
