// Decides where a call goes next, and what may be retried.

"use strict"

const { Decision } = require("./decision.cjs")
const { Failure, StaleConnection, Unreachable } = require("./errors.cjs")
const { newID } = require("./id.cjs")
const { encodeCall } = require("./item.cjs")
const { ROUTES } = require("./routes.cjs")
const { Wait } = require("./wait.cjs")

/** @import { Fields } from "./check.cjs" */
/** @import { Cluster } from "./cluster.cjs" */
/** @import { Item } from "./item.cjs" */
/** @import { Node } from "./node.cjs" */
/** @import { Clock } from "./pool.cjs" */
/** @import { Route } from "./routes.cjs" */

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
  #isAskedForPlainKeys = false // by the node of its latest attempt, which also gets the next one
  /** @type {number[]} */
  #setAside = [] // what that node could not decide, while it gets the plain keys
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
  #callID // by this, any node finds the verdicts of an attempt whose response was lost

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
    this.#callID = route === ROUTES.begin ? newID() : undefined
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
    const lookupsBefore = dns.lookups
    this.#timeLeft = timeout + this.#items.reduce((sum, item) => sum + item.weight, 0) / BYTES_PER_MS
    dns.refresh()
    const grace = dns.graceLeft()
    if (grace > 0) this.#timeLeft -= await dns.awaitChange(dns.version, grace)
    for (let version = -1; version !== dns.version; ) {
      version = dns.version
      await this.#tryNodes(lookupsBefore)
      if (dns.names.size === 0 || this.#hasResponse || this.pending.length === 0 || this.#timeLeft < 1) return
      if (version === dns.version && (this.#lacksAddress || this.#isRefused)) {
        this.#timeLeft -= await dns.awaitChange(version, this.#timeLeft, lookupsBefore)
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

  /** @param {number} lookupsBefore */
  async #tryNodes(lookupsBefore) {
    const { first } = this.#options
    const holder = first ? undefined : this.#cluster.holders.find(this.#items)
    const all = this.#cluster.order(first ?? holder)
    this.#lacksRoute = this.#lacksAddress = false
    this.#untried = []
    for (const node of this.#cluster.nodes) this.#lacksAddress ||= !node.hasAddress()
    for (const node of all) {
      const lacksRoute = this.#route === ROUTES.begin && node.lacksTickets()
      this.#lacksRoute ||= lacksRoute
      if (!lacksRoute && node.hasAddress()) this.#untried.push(node)
    }
    for (let node = this.#untried.shift(); node; node = this.#untried.shift()) {
      if (!node.hasAddress()) { // it has left its name meanwhile
        this.#endAttempt(false)
        continue
      }
      const isLast = this.#untried.length === 0 && !this.#lacksAddress
      const share = isLast ? 1 : node.failures ? 0.25 : 0.75 // leave time for failover
      if (this.pending.length === 0 || this.#timeLeft * share < 1) break
      const onLate = () => {
        if (node.dnsName) this.#cluster.dns.lookUp(lookupsBefore) // the name may have moved, and left the old address silent
        if (node === holder && this.#untried.length > 0) this.#promptFailover(this.#untried[0])
      }
      const clock = { timeout: this.#timeLeft * share, spent: 0, onLate }
      if (this.#hasMetStale) node.closeIdle()
      await this.#attempt(node, clock)
      this.#timeLeft -= Math.min(clock.spent, clock.timeout)
    }
  }

  /**
   * Peeks at the keys through another node. Only a forward shows the cluster that a holder hangs, and a failover that began
   * with the retry would end too late.
   * @param {Node} other
   */
  #promptFailover(other) {
    const peeks = this.#items.filter((item) => !item.attached && !item.fields.peek).map(({ json, fields: { key, limits } }) => {
      return this.#route === ROUTES.begin ? `${json.slice(0, -1)},"peek":true}` : JSON.stringify({ key, limits, hits: 0 })
    })
    if (peeks.length > 0) this.#cluster.peek(other, this.#route, peeks)
  }

  /**
   * @param {Node} node
   * @param {Clock} clock
   */
  async #attempt(node, clock) {
    const items = this.pending.map((n) => this.#items[n])
    const body = this.#encode(items, clock.timeout)
    const headers = this.#headersFor(items)
    try {
      const { answers, holders } = await node.ask(this.#route, items.length, body, headers, clock, this.#callID)
      this.#cluster.holders.learn(items, holders)
      this.#recordAnswers(node, answers)
    } catch (error) {
      if (!(error instanceof Failure)) throw error
      this.#recordFailure(node, error)
    }
  }

  /**
   * Tells the node which plain keys it can ask for. Nodes of 0.12.0 never do, and would refuse the field.
   * @param {Item[]} items
   */
  #headersFor(items) {
    if (!items.some((item) => item.fields.plain_key)) return this.#headers
    return { ...this.#headers, "Stint-Plain-Keys": items.map((item) => (item.fields.plain_key ? "1" : "0")).join("") }
  }

  /**
   * @param {Item[]} items
   * @param {number} time
   */
  #encode(items, time) {
    const texts = items.map(({ wait, json, fields: { plain_key } }) => {
      if (wait instanceof Wait) return wait.encode()
      return plain_key && this.#isAskedForPlainKeys ? `${json.slice(0, -1)},"plain_key":${JSON.stringify(plain_key)}}` : json
    })
    const text = encodeCall(this.#route, texts, time)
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
    const asked = this.pending.filter((_, at) => answers[at].send_plain_key) // nothing was spent
    this.pending = this.pending.filter((n, at) => {
      if (answers[at].send_plain_key) return false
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
    if (this.#route !== ROUTES.check) return
    if (asked.length > 0 && !this.#isAskedForPlainKeys) { // the repeat belongs to this attempt, so it uses no retry
      this.#isAskedForPlainKeys = true
      this.#setAside = this.pending
      this.pending = asked
      this.#untried.unshift(node)
      if (!("Stint-Undecided" in this.#headers)) return
    } else {
      this.#endAttempt(this.pending.length > 0)
      if (this.pending.length === 0) return
    }
    // By this header, the retry replaces them in the usage.
    const isInUsage = (/** @type {Decision | undefined} */ answer) => answer?.allowed && !("unrecorded" in answer)
    this.#headers["Stint-Undecided"] = this.pending.map((n) => (isInUsage(this.#answers[n]) ? "1" : "0")).join("")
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
    this.#endAttempt(failure.kind === "unknown")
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

  /**
   * Leaves pending what the next node may get.
   * @param {boolean} mayHaveCounted
   */
  #endAttempt(mayHaveCounted) {
    if (mayHaveCounted || this.#setAside.length > 0) {
      this.pending = [...this.pending, ...this.#setAside].sort((a, b) => a - b)
      this.#dropUnsafeRetries()
    }
    this.#isAskedForPlainKeys = false
    this.#setAside = []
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

module.exports = { Batch }
