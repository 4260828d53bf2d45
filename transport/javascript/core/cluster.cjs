// Queues the calls of a client and its middleware, and sends them in batches.

"use strict"

const { setTimeout: sleep } = process.getBuiltinModule("node:timers/promises")
const { Batch } = require("./batch.cjs")
const { textsOf } = require("./check.cjs")
const { Decision, invalid, unanswered } = require("./decision.cjs")
const { DNSNames } = require("./dns.cjs")
const { Invalid } = require("./errors.cjs")
const { Holders, hashOfCheck } = require("./holders.cjs")
const { newID } = require("./id.cjs")
const { encodeCall, encodeCheck } = require("./item.cjs")
const { usageScope, withKeyPrefix } = require("./key-prefix.cjs")
const { Local } = require("./local.cjs")
const { Memory } = require("./memory.cjs")
const { Outages } = require("./outages.cjs")
const { ROUTES } = require("./routes.cjs")
const { inNextTurn } = require("./timers.cjs")
const { warn } = require("./warn.cjs")

/** @import { SendOptions } from "./batch.cjs" */
/** @import { Fields } from "./check.cjs" */
/** @import { Item } from "./item.cjs" */
/** @import { Node } from "./node.cjs" */
/** @import { Route } from "./routes.cjs" */
/** @import { Target } from "./url.cjs" */
/** @import { Wait } from "./wait.cjs" */

const MAX_IN_FLIGHT = 4 // batches of one lane, each with at most one connection to a node
const MAX_BATCH_BYTES = 256 * 1024
const PROBE = { key: "stint-client-probe-0", limits: ["1/1s"], hits: 0 }
const PROBE_PAUSE = 250 // between two probes of a node that has failed
const PROBE_FOR = 60_000 // how long the probes go on after the application's last call
const LISTEN_FOR = 1000 // how long a node is polled for wakes after it has last given a place
const POLL_FOR = 250 // how long a node holds a poll for wakes

/** @typedef {{ item: Item, options: SendOptions, resolve(decision: Decision): void, reject(error: unknown): void }} Call */
/** @typedef {{ route: Route, first: unknown, isUpload: boolean, queue: Call[], workers: number, isStarting: boolean }} Lane */

/** How a client reaches the nodes. Time in its queues counts against no timeout, so a flood never fails open. */
class Cluster {
  counts = { checks: 0, failedOpen: 0, failedClosed: 0, localAllowed: 0, localDenied: 0 }
  /** @type {Set<Wait>} */
  waits = new Set()
  /** @type {Lane[]} */
  #lanes = []
  /** @type {(() => void)[]} */
  #wholeQueue = []
  #wholeInFlight = 0
  #lastCall = 0
  #isClosed = false
  /** @type {string | undefined} */
  #listener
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
    /** Says whether there may be a choice of nodes. */
    this.learnsHolders = nodes.length > 1 || this.dns.names.size > 0
    if (this.learnsHolders) this.headers["Stint-Holders"] = "true"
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

  /** Names this client in its turns. It is drawn late, so that a restored process takes no other's wakes. */
  get listener() {
    return (this.#listener ??= newID())
  }

  /** The probes end too, unless an outage is still to be reported. */
  async close() {
    this.#isClosed = true
    this.#lastCall = -Infinity
    await this.#outages.flush()
    this.#closeIdleIfClosed()
  }

  #closeIdleIfClosed() {
    if (this.#isClosed) for (const node of this.nodes) node.closeIdle()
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
   * @param {{ attached?: Buffer, weight?: number, first?: unknown, trace?: Record<string, string>,
   *   fingerprint?: number }} options
   */
  call(route, fields, { attached, weight = attached?.length ?? 0, first, trace, fingerprint } = {}) {
    fields = withKeyPrefix(this.keyPrefix, fields)
    const texts = fields.attributes && textsOf(fields.attributes)
    const sent = texts || attached ? { ...fields, attributes: texts, attached: attached?.length } : fields
    const json = route === "check" ? encodeCheck(sent) : JSON.stringify(route === "wait" ? fields.ticket : sent)
    const hash = route === "check" ? hashOfCheck(fields) : fingerprint
    return this.submit(ROUTES[route], { fields, json, attached, weight, hash }, { first, trace })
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
      const parts = lane.first ? [calls] : this.holders.divide(calls)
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
    this.#closeIdleIfClosed()
    for (const node of this.nodes) if (node.failures > 0 && !node.isProbed) this.#probe(node)
    if (this.holders.takeIdentification() && this.nodes.length > 1) for (const node of this.nodes) this.peek(node)
  }

  /**
   * Sends peeks to one node, and returns whether that has responded. It does not keep the process alive.
   * @param {Node} node
   * @param {Route} route
   * @param {string[]} texts the JSON of items that spend nothing
   */
  async peek(node, route = ROUTES.check, texts = [JSON.stringify(PROBE)]) {
    const body = encodeCall(route, texts, this.timeout)
    try {
      await node.ask(route, texts.length, body, this.headers, { timeout: this.timeout, spent: 0, isBackground: true })
      return true
    } catch {
      return false
    } finally {
      this.#closeIdleIfClosed()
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
      if (await this.peek(node)) {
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
    this.#closeIdleIfClosed()
  }
}

module.exports = { Cluster }
