// Generated from transport/javascript/admission.mjs by `.ci/clients/javascript/generate`. Do not edit.
"use strict";
var __defProp = Object.defineProperty;
var __getOwnPropDesc = Object.getOwnPropertyDescriptor;
var __getOwnPropNames = Object.getOwnPropertyNames;
var __hasOwnProp = Object.prototype.hasOwnProperty;
var __export = (target, all) => {
  for (var name in all)
    __defProp(target, name, { get: all[name], enumerable: true });
};
var __copyProps = (to, from, except, desc) => {
  if (from && typeof from === "object" || typeof from === "function") {
    for (let key of __getOwnPropNames(from))
      if (!__hasOwnProp.call(to, key) && key !== except)
        __defProp(to, key, { get: () => from[key], enumerable: !(desc = __getOwnPropDesc(from, key)) || desc.enumerable });
  }
  return to;
};
var __toCommonJS = (mod) => __copyProps(__defProp({}, "__esModule", { value: true }), mod);
var stdin_exports = {};
__export(stdin_exports, {
  Admission: () => Admission
});
module.exports = __toCommonJS(stdin_exports);
var import_attributes = require("./attributes.cjs");
var import_fallback = require("./fallback.cjs");
var import_headers = require("./headers.cjs");
var import_limits = require("./limits.cjs");
var import_options = require("./options.cjs");
var import_ticket = require("./ticket.cjs");
const MAX_NEW_TURNS = 2;
const COMPRESSED_BYTES = 8 << 20;
class Admission {
  #client;
  /** @type {Cluster | undefined} */
  #cluster;
  #limits;
  #policy;
  #attributes;
  #fallback;
  #supplied = new import_attributes.SuppliedAttributes();
  /**
   * @param {Pick<import("./stint.cjs").Client, "check">} client
   * @param {import("./options.cjs").Options<R>} options
   * @param {Framework} framework
   */
  constructor(client, options, framework) {
    if (typeof client?.check !== "function") throw new TypeError("rateLimit needs a client: use rateLimit(new Client([\u2026]))");
    this.#client = client;
    this.#cluster = Reflect.get(client, /* @__PURE__ */ Symbol.for("stint.cluster"));
    const misspelled = (0, import_options.misspelledLimits)(options, (corrected) => new import_limits.Limits(this.#cluster, corrected, framework));
    if (!misspelled) (0, import_options.validateOptions)(options);
    const { policy, attributes, fallback, fallbackBy } = options;
    this.#limits = (0, import_options.usesLimits)(options) ? new import_limits.Limits(this.#cluster, options, framework) : misspelled;
    if (!this.#limits) this.#cluster?.memory?.refuse("a policy");
    if (!this.#limits && this.#cluster?.keyPrefix) {
      this.warnOnce("key_prefix does not apply to policies, so applications that use the same policy share its counters: give each a policy with a name of its own");
    }
    this.declaration = this.#limits?.declaration;
    this.#policy = policy;
    this.#attributes = attributes;
    this.#fallback = this.#cluster && new import_fallback.Fallback(this.#cluster, fallback, fallbackBy, Boolean(attributes));
  }
  /**
   * Decides a request. The caller must end the ticket, if there is one.
   * @param {R} request
   * @param {Incoming} incoming
   * @param {(declaration: import("./names.cjs").Declaration) => import("./names.cjs").Place} locate finds where a limit runs
   * @param {unknown} [response] the framework's, for `skip`
   * @returns {Promise<{ verdict: Verdict, ticket?: Ticket } | undefined>} nothing if the request needs no response any more
   */
  async decide(request, incoming, locate, response) {
    if (incoming.peer === void 0 && incoming.hasClientLeft()) return void 0;
    if (this.#limits) {
      const own = await this.#limits.decide(request, incoming, locate, response);
      return incoming.isAnswered() ? void 0 : { verdict: own };
    }
    const returned = await this.#attributes?.(request);
    const cluster = this.#cluster;
    const verdict = await (cluster ? this.#begin(cluster, incoming, returned) : this.#check(incoming, returned));
    if (!verdict) return void 0;
    if (!cluster || !verdict.ticket) return incoming.isAnswered() ? void 0 : { verdict };
    if (verdict.queued || incoming.isAnswered() || incoming.hasClientLeft()) {
      await cluster.call("end", { ticket: verdict.ticket, ending: "not_forwarded" }, { first: verdict.owner });
      return void 0;
    }
    return { verdict, ticket: new import_ticket.Ticket(cluster, verdict, incoming) };
  }
  /** @param {string} text */
  warnOnce(text) {
    this.#cluster?.warnOnce(text);
  }
  /**
   * @param {Cluster} cluster
   * @param {Incoming} incoming
   * @param {Attributes | null | undefined} returned
   * @returns {Promise<Verdict | undefined>} nothing if the client leaves before its body is complete
   */
  async #begin(cluster, incoming, returned) {
    const object = (0, import_attributes.nameOfObject)(returned);
    if (object) cluster.warnOnce(`the attribute ${object} is an object or a promise, so all callers share it: return a string`);
    const attributes = this.#attributes ? this.#supplied.complete(returned) : void 0;
    let request = { ...describe(incoming, cluster.trace()), attributes, policy: this.#policy };
    let content = {};
    let verdict = await cluster.call("begin", { ...request, headers: { ...request.headers, ...this.#fallback?.asking() } });
    this.#fallback?.noteCallers(verdict);
    const hasReadBody = Boolean(verdict.send_body);
    if (verdict.send_body) {
      const body = await incoming.readAhead(verdict.send_body + 1);
      if (!body) return void 0;
      if (!body.bytes) cluster.warnOnce("a rule reads a body that other middleware has consumed: add rateLimit before it");
      const isTooLong = !body.bytes || body.bytes.length > verdict.send_body;
      request = { ...request, headers: { ...request.headers, ...body.headers }, ...isTooLong && { too_long: true } };
      const weight = incoming.headers["content-encoding"] ? COMPRESSED_BYTES : void 0;
      if (!isTooLong) content = { attached: body.bytes, weight };
      verdict = await cluster.call("begin", request, content);
    }
    for (let newTurns = 0; verdict.queued && !incoming.hasClientLeft(); ) {
      verdict = await cluster.call("wait", { ticket: verdict.ticket }, { first: verdict.owner });
      if (verdict.error && newTurns++ < MAX_NEW_TURNS) verdict = await cluster.call("begin", request, content);
    }
    if (verdict.unsupported) {
      cluster.warnOnce("/v1/begin is not found, so the policy sees no headers, bodies or responses: let the gateway in front of the nodes pass /v1/begin, /v1/wait and /v1/end");
      return this.#check(incoming, returned);
    }
    for (const text of verdict.warnings ?? []) cluster.warnOnce(text);
    verdict = this.#fallback?.complete(incoming, (0, import_attributes.valuesOf)(returned), verdict, hasReadBody) ?? verdict;
    return cluster.count({ policy: this.#policy }, verdict);
  }
  /**
   * Decides a request at /v1/check, which sees only its attributes.
   * @param {Incoming} incoming
   * @param {Attributes | null | undefined} returned
   * @returns {Promise<Verdict>}
   */
  #check({ method, path, peer, headers }, returned) {
    const { origin, "content-type": type } = headers;
    const request = { method, path, host: hostOf(headers), ip: peer, origin, "content-type": type };
    return this.#client.check({ ...request, ...(0, import_attributes.valuesOf)(returned) }, { policy: this.#policy, render: true });
  }
}
function describe({ method, path, headers, peer, size }, trace) {
  const escaped = path.replace(/[\x80-\xff]/g, (byte) => `%${byte.charCodeAt(0).toString(16).toUpperCase()}`);
  return { method, path: escaped, headers: { ...(0, import_headers.headerObject)({ ...headers, host: hostOf(headers) }), ...trace }, peer, size };
}
function hostOf(headers) {
  return headers[":authority"]?.toString() ?? headers.host;
}
module.exports = { ...module.exports };
