// Asks the nodes whether a request may proceed. It is the same for all frameworks.

"use strict"

const { SuppliedAttributes, nameOfObject, valuesOf } = require("./attributes.cjs")
const { Fallback } = require("./fallback.cjs")
const { Fingerprint } = require("./fingerprint.cjs")
const { headerObject } = require("./headers.cjs")
const { Limits } = require("./limits.cjs")
const { usesLimits, validateOptions } = require("./options.cjs")
const { EVERYTHING, Reads, UNKNOWN } = require("./reads.cjs")
const { SMALL_FORM_BYTES, hasSmallForm, methodsInForm } = require("./targets.cjs")
const { Ticket } = require("./ticket.cjs")

/** @typedef {import("./stint.cjs").Attributes} Attributes */
/** @typedef {import("./ticket.cjs").Cluster} Cluster */
/** @typedef {import("./ticket.cjs").Follower} Follower */
/** @typedef {import("./ticket.cjs").Verdict} Verdict */

/**
 * @typedef {object} Body
 * @property {Buffer} [bytes] absent if the application has consumed the body
 * @property {Record<string, unknown>} [headers] replace those of the request, if the bytes are not those that were sent
 */

/**
 * @typedef {object} Incoming a request, as a framework's adapter presents it
 * @property {string | undefined} method
 * @property {string} path the whole path and the query, as the client has sent them
 * @property {import("node:http").IncomingHttpHeaders} headers
 * @property {string | undefined} peer
 * @property {number} size the declared size of the body, or -1 if it has a body of undeclared size
 * @property {(wanted: number) => Promise<Body | undefined>} readAhead reads at least `wanted` bytes of the body, or all
 *   of it, and leaves them for the application. It returns nothing if the client leaves first.
 * @property {() => boolean} [isParsed] whether the framework has read the body, so that `readAhead` need not wait
 * @property {string} [form] the body as Latin-1. It is set only in an outage, and only if the body had been read.
 * @property {Reads} [reads] the list by which it was last sent
 * @property {() => number} received returns how many bytes the body has had so far, or else its declared size
 * @property {() => boolean} hasClientLeft
 * @property {() => boolean} isAnswered whether something else has responded, such as a timeout middleware
 */

/**
 * @typedef {object} Framework what `limits` needs to know of it
 * @property {string} proxyHint how it learns the client's address behind a proxy
 * @property {(request: any) => Promise<unknown>} [bodyOf] returns the parsed body, if that is not `request.body`
 */

const ASKS_FOR_CALLERS = "(callers)" // the entry of the headers that asks a node to describe its policy
const UNDECIDED = 204 // the status of a verdict if the node lacks something that was withheld
const MAX_NEW_TURNS = 2 // how often a request begins again after it has lost its place in a queue
const COMPRESSED_BYTES = 8 << 20 // what a compressed body is taken to weigh, because the node inflates it

/** @template {object} R the framework's request */
class Admission {
  #client
  /** @type {Cluster | undefined} */
  #cluster
  #limits
  #policy
  #attributes
  #fallback
  #fingerprint
  #reads = UNKNOWN
  #supplied = new SuppliedAttributes()

  /**
   * @param {Pick<import("./stint.cjs").Client, "check">} client
   * @param {import("./middleware.cjs").Options<R, any>} options
   * @param {Framework} framework
   */
  constructor(client, options, framework) {
    if (typeof client?.check !== "function") throw new TypeError("rateLimit needs a client: use rateLimit(new Client([…]))")
    this.#client = client
    this.#cluster = Reflect.get(client, Symbol.for("stint.cluster")) // a test's stand-in for the client has none
    validateOptions(options)
    const { policy, attributes, fallback, fallbackBy } = options
    this.#limits = usesLimits(options) ? new Limits(this.#cluster, options, framework) : undefined
    if (!this.#limits) this.#cluster?.memory?.refuse("a policy")
    if (!this.#limits && this.#cluster?.keyPrefix) {
      this.warnOnce("key_prefix does not apply to policies, so applications that use the same policy share its counters: " +
        "give each a policy with a name of its own")
    }
    /** Is absent if the middleware applies policies. */
    this.declaration = this.#limits?.declaration
    this.#policy = policy
    this.#fingerprint = new Fingerprint(policy)
    this.#attributes = attributes
    this.#fallback = this.#cluster && new Fallback(this.#cluster, fallback, fallbackBy, Boolean(attributes))
  }

  /**
   * Decides a request. The caller must end the ticket, if there is one.
   * @param {R} request
   * @param {Incoming} incoming
   * @param {(declaration: import("./names.cjs").Declaration) => import("./names.cjs").Place} locate finds where a limit runs
   * @param {unknown} [response] the framework's, for `skip`
   * @returns {Promise<{ verdict: Verdict, ticket?: Follower } | undefined>} nothing if the request needs no response any more
   */
  async decide(request, incoming, locate, response) {
    // A closed socket has no address. Without this test, a client could avoid its limit by disconnecting.
    if (incoming.peer === undefined && incoming.hasClientLeft()) return undefined
    if (this.#limits) {
      const own = await this.#limits.decide(request, incoming, locate, response)
      return incoming.isAnswered() ? undefined : own
    }
    const returned = this.#attributes && (await this.#attributes(request))
    const cluster = this.#cluster
    const verdict = await (cluster ? this.#begin(cluster, incoming, returned) : this.#check(incoming, returned))
    if (!verdict) return undefined
    if (!cluster || !verdict.ticket) return incoming.isAnswered() ? undefined : { verdict }
    if (verdict.queued || incoming.isAnswered() || incoming.hasClientLeft()) {
      await cluster.call("end", { ticket: verdict.ticket, ending: "not_forwarded" }, { first: verdict.owner })
      return undefined
    }
    return { verdict, ticket: new Ticket(cluster, verdict, incoming) }
  }

  /** @param {string} text */
  warnOnce(text) {
    this.#cluster?.warnOnce(text)
  }

  /**
   * @param {Cluster} cluster
   * @param {Incoming} incoming
   * @param {Attributes | null | undefined} returned
   * @returns {Promise<Verdict | undefined>} nothing if the client leaves before its body is complete
   */
  async #begin(cluster, incoming, returned) {
    const object = returned && nameOfObject(returned)
    if (object) cluster.warnOnce(`the attribute ${object} is an object or a promise, so all callers share it: return a string`)
    const attributes = this.#attributes ? this.#supplied.complete(returned) : undefined
    const fingerprint = cluster.learnsHolders ? this.#fingerprint.of(incoming, attributes) : undefined
    let reads = this.#reads
    let newTurns = 0
    let body, asked, verdict, hasReadBody, wantsMethod
    for (;;) {
      wantsMethod ||= verdict?.send_method || reads.wantsMethodOf(incoming)
      if (asked || (!body && (wantsMethod || reads.wantsFieldsOf(incoming)))) {
        body = await incoming.readAhead((asked?.send_body ?? SMALL_FORM_BYTES) + 1) // the last byte shows whether it is longer
        if (!body) return undefined
        if (asked && !body.bytes) this.warnOnce("a rule reads a body that other middleware has consumed: add rateLimit before it")
      }
      incoming.reads = reads
      const { request, attached, isComplete } = describe(incoming, reads, body, asked)
      if (wantsMethod) request.headers["(method)"] = methodsInBody(incoming, body)
      const asking = this.#fallback?.asking()
      Object.assign(request.headers, cluster.trace(), asking && { [ASKS_FOR_CALLERS]: asking })
      Object.assign(request, { attributes, policy: this.#policy })
      const weight = attached && incoming.headers["content-encoding"] ? COMPRESSED_BYTES : undefined
      hasReadBody = Boolean(attached || asked)
      verdict = await cluster.call("begin", request, { fingerprint, attached, weight })
      const known = this.#learn(verdict) ?? reads
      const isUndecided = verdict.status === UNDECIDED
      reads = isUndecided ? reads.and(known) : known
      const asksForBody = verdict.send_body && !isComplete
      if (asksForBody) asked = verdict
      if (isUndecided || asksForBody) continue
      if (!verdict.queued) break
      while (verdict.queued && !incoming.hasClientLeft()) {
        verdict = await cluster.call("wait", { ticket: verdict.ticket }, { first: verdict.owner })
      }
      for (const text of verdict.warnings ?? []) cluster.warnOnce(text)
      if (!verdict.error || newTurns++ === MAX_NEW_TURNS) break
    }
    if (verdict.unsupported) {
      cluster.warnOnce("/v1/begin is not found, so the policy sees no headers, bodies or responses: " +
        "let the gateway in front of the nodes pass /v1/begin, /v1/wait and /v1/end")
      return this.#check(incoming, returned)
    }
    if (verdict.via === "unavailable" && hasSmallForm(incoming)) { // it may name the method of a closed route
      if (incoming.isParsed?.()) body ??= await incoming.readAhead(0)
      incoming = { ...incoming, form: body?.bytes?.toString("latin1") }
    }
    verdict = this.#fallback?.complete(incoming, returned ? valuesOf(returned) : {}, verdict, hasReadBody) ?? verdict
    return cluster.count({ policy: this.#policy }, verdict)
  }

  /**
   * Takes what a verdict says about the policy.
   * @param {Verdict} verdict
   * @returns {Reads | undefined} nothing if the request has had the right list, or no node has answered
   */
  #learn(verdict) {
    const { callers, reads, warnings = [] } = verdict
    delete verdict.callers
    delete verdict.reads
    for (const text of warnings) this.warnOnce(text)
    if (callers) {
      this.#fallback?.noteCallers(callers)
      this.#fingerprint = new Fingerprint(this.#policy, callers)
    }
    if (verdict.error || verdict.unsupported || (reads && !reads.version)) return undefined
    this.#reads = reads ? new Reads(reads) : EVERYTHING
    return this.#reads
  }

  /**
   * Decides a request at /v1/check, which sees only its attributes.
   * @param {Incoming} incoming
   * @param {Attributes | null | undefined} returned
   * @returns {Promise<Verdict>}
   */
  #check({ method, path, peer, headers }, returned) {
    const { origin, "content-type": type } = headers // they shape a denial
    const request = { method, path, host: hostOf(headers), ip: peer, origin, "content-type": type }
    return this.#client.check({ ...request, ...valuesOf(returned) }, { policy: this.#policy, render: true })
  }
}

/** @param {string} path has the bytes of the request as Latin-1 */
function escaped(path) {
  return path.replace(/[\x80-\xff]/g, (byte) => `%${byte.charCodeAt(0).toString(16).toUpperCase()}`)
}

/**
 * Returns a request for /v1/begin, with only what the policy reads. `isComplete` means that no more of the body can follow.
 * @param {Incoming} incoming
 * @param {Reads} reads
 * @param {Body | undefined} body
 * @param {Verdict | undefined} asked the last verdict that has asked for the body
 */
function describe(incoming, reads, body, asked) {
  const { method, path, peer, size } = incoming
  const own = ":authority" in incoming.headers ? { ...incoming.headers, host: hostOf(incoming.headers) } : incoming.headers
  const headers = headerObject(reads.headersOf(own))
  headers["(reads)"] = reads.version
  // A node that names nothing must not decide without the headers. The others ignore this peek.
  const request = { method, path: escaped(reads.targetOf(path)), headers, peer, size, peek: reads === UNKNOWN || undefined }
  const bytes = body?.bytes
  const isTooLong = asked && (!bytes || bytes.length > Number(asked.send_body))
  if (isTooLong) return { request: { ...request, too_long: true }, isComplete: true }
  if (!bytes) return { request }

  const read = { ...incoming, headers: /** @type {Incoming["headers"]} */ ({ ...own, ...body.headers }) }
  const wantsFields = asked ? asked.send_fields : reads.wantsFieldsOf(incoming)
  const excerpt = wantsFields ? reads.excerptOf(read, bytes) : undefined
  if (!excerpt && !asked) return { request }
  Object.assign(headers, body.headers, excerpt && { "(excerpt)": "1" })
  return { request: { ...request, size: Math.max(size, bytes.length) }, attached: excerpt ?? bytes, isComplete: !excerpt }
}

/**
 * @param {Incoming} incoming
 * @param {Body | undefined} body
 */
function methodsInBody(incoming, body) {
  const headers = /** @type {Incoming["headers"]} */ ({ ...incoming.headers, ...body?.headers })
  return methodsInForm({ ...incoming, headers, form: body?.bytes?.toString("latin1") })
}

/** @param {import("node:http").IncomingHttpHeaders} headers */
function hostOf(headers) {
  return headers[":authority"]?.toString() ?? headers.host // HTTP/2 has the former
}

module.exports = { Admission }
