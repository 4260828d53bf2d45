// Generated from transport/javascript/limits.mjs by `.ci/clients/javascript/generate`. Do not edit.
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
  Limits: () => Limits,
  ratesOf: () => ratesOf
});
module.exports = __toCommonJS(stdin_exports);
var import_attributes = require("./attributes.cjs");
var import_callers = require("./callers.cjs");
var import_keys = require("./keys.cjs");
var import_names = require("./names.cjs");
var import_stint = require("./stint.cjs");
var import_trail = require("./trail.cjs");
const CREDENTIAL_HEADERS = ["authorization", "x-api-key", "api-key"];
const POLICY = "code";
const MAX_LIMITS = 16;
const PROXY_HEADERS = ["x-forwarded-for", "x-real-ip", "forwarded"];
const QUOTA_EXCEEDED = {
  type: "https://iana.org/assignments/http-problem-types#quota-exceeded",
  title: "Request cannot be satisfied as assigned quota has been exceeded",
  status: 429
};
class Limits {
  #cluster;
  #limits;
  #allLimits;
  #key;
  #skip;
  #framework;
  /**
   * @param {Cluster | undefined} cluster
   * @param {import("./options.cjs").Options<R>} options
   * @param {import("./admission.cjs").Framework} framework
   */
  constructor(cluster, { limits, key, name, skip }, framework) {
    if (!cluster) throw new TypeError("limits needs a Client: use rateLimit(new Client([\u2026]), { limits })");
    this.#cluster = cluster;
    this.#limits = ratesOf(cluster, "limits", limits);
    this.#allLimits = this.#limits.join();
    this.#key = key;
    this.#skip = skip;
    this.#framework = framework;
    if (this.#limits.length === 0 || this.#limits.length > MAX_LIMITS) {
      throw new TypeError(`limits must have 1 to ${MAX_LIMITS} rates, such as "5/1m"`);
    }
    if (key !== void 0 && typeof key !== "function") throw new TypeError("key must be a function of the request");
    if (skip !== void 0 && typeof skip !== "function") throw new TypeError("skip must be a function of the request");
    if (name !== void 0 && !isName(name)) {
      throw new TypeError(`name must have 1 to ${import_names.MAX_NAME} ASCII characters, without quotes or backslashes; got ${name}`);
    }
    this.declaration = new import_names.Declaration(cluster, { limits: this.#limits, hasKey: Boolean(key), name });
  }
  /**
   * Returns a verdict with the response that a policy has by default.
   * @param {R} request
   * @param {Incoming} incoming
   * @param {(declaration: Declaration) => import("./names.cjs").Place} locate
   * @param {unknown} [response] the framework's, for `skip`
   * @returns {Promise<Verdict>}
   */
  async decide(request, incoming, locate, response) {
    const trail = (0, import_trail.trailOf)(request);
    const rule = this.declaration.ruleFor(trail, () => locate(this.declaration));
    if (this.#skip && this.#exempts(await this.#skip(request, response))) return new import_stint.Decision({ allowed: true });
    const value = this.#key?.(request);
    const caller = this.#callerOf(incoming, typeof value === "string" ? value : await value);
    const check = { key: `${POLICY}${rule}${caller}`, limits: this.#limits };
    this.declaration.noteCheck(trail, check.key);
    const identity = `${check.key} ${this.#allLimits}`;
    const verdict = trail.counted?.get(identity) ?? await this.#check(trail, rule, check);
    if (this.declaration.name === void 0 && verdict.allowed) {
      trail.counted ??= /* @__PURE__ */ new Map();
      trail.counted.set(identity, verdict);
    }
    if (!verdict.allowed && verdict.by && mayBeSilentProxy(incoming, caller)) {
      this.#cluster.warnOnce(`a limit has denied a local or private address. If that is a proxy, all clients share the limit: let it set X-Forwarded-For, and ${this.#framework.proxyHint}`);
    }
    return verdict;
  }
  /**
   * A mistake such as an uncalled method, or the -1 of indexOf, is truthy for every request.
   * @param {unknown} result of `skip`
   */
  #exempts(result) {
    if (!result) return false;
    const isMatch = Array.isArray(result) && "index" in result;
    if (result === true || result === 1 || isMatch) return true;
    this.#cluster.warnOnce(`skip returned a value of type ${typeof result}, so ${this.declaration} counts the request: return true or false, and look for a missing call or comparison`);
    return false;
  }
  /**
   * @param {Trail} trail
   * @param {string} rule
   * @param {{ key: string, limits: string[] }} check
   */
  async #check(trail, rule, check) {
    const cluster = this.#cluster;
    let verdict = await cluster.call("check", check, { trace: cluster.trace() });
    if (cluster.failsOpen) verdict = cluster.local.complete(check, verdict);
    verdict.rule = rule;
    if (verdict.by) this.#render(verdict);
    if (verdict.by && verdict.allowed) keepTightestHeaders(trail, verdict);
    return cluster.count({ policy: POLICY, rule }, verdict);
  }
  /**
   * @param {Incoming} incoming
   * @param {import("./stint.cjs").Value | null | undefined} value the result of the key function
   */
  #callerOf({ peer = "", headers }, value) {
    if (typeof value !== "string" && (0, import_attributes.nameOfObject)({ value })) {
      throw new TypeError("the key function returned an object: return a string or a number");
    }
    const text = value === false ? "" : String(value ?? "");
    if (text) return (0, import_keys.valueKey)(text);
    if (this.#key && CREDENTIAL_HEADERS.some((name) => headers[name])) {
      this.#cluster.warnOnce(`the key of ${this.declaration} is empty for a request with credentials, so that counts by address: unless they were wrong, add the limit after your authentication`);
    }
    if (isProxy(peer, headers)) {
      this.#cluster.warnOnce(`a proxy hides the clients' addresses, so they all share one limit: ${this.#framework.proxyHint}`);
    }
    return (0, import_keys.addressKey)(peer);
  }
  /** @param {Verdict} verdict */
  #render(verdict) {
    const reset = (Date.now() + verdict.reset_ms) / 1e3;
    const endsOnASecond = verdict.by.includes("fixed_window");
    verdict.headers = {
      "X-RateLimit-Limit": String(verdict.limit || rateIn(verdict.by).count),
      "X-RateLimit-Remaining": String(verdict.remaining),
      "X-RateLimit-Reset": String(endsOnASecond ? Math.round(reset) : Math.ceil(reset))
    };
    if (verdict.allowed) return;
    if (verdict.retryAfter) verdict.headers["Retry-After"] = String(verdict.retryAfter);
    verdict.headers["Content-Type"] = "application/problem+json";
    const { window } = rateIn(verdict.by);
    const violated = window && this.#limits.length > 1 ? `${verdict.rule}-${window}` : verdict.rule;
    verdict.status = 429;
    verdict.body = JSON.stringify({ ...QUOTA_EXCEEDED, "violated-policies": [violated] });
  }
}
function rateIn(by) {
  const [count, window] = by.split(" ")[0].split("/");
  return { count: window ? count : 0, window };
}
function keepTightestHeaders(trail, verdict) {
  const earlier = trail.tightest;
  if (earlier && earlier.remaining <= verdict.remaining) verdict.headers = earlier.headers;
  else trail.tightest = verdict;
}
function ratesOf(cluster, option, limits) {
  const texts = [limits ?? []].flat();
  for (const text of texts) {
    if (["concurrent", "distinct"].includes(cluster.local.shareOf(text).kind)) {
      throw new TypeError(`${option} must be a rate such as 100/1m, got ${text}`);
    }
  }
  return texts;
}
function isName(name) {
  if (typeof name !== "string") return false;
  return name.length >= 1 && name.length <= import_names.MAX_NAME && name.search(import_names.NOT_IN_NAME) < 0;
}
function isProxy(peer, headers) {
  if (!peer) return true;
  const entries = PROXY_HEADERS.flatMap((name) => (0, import_callers.forwardedAddresses)(headers, name));
  if (entries.length === 0 || entries.includes(peer)) return false;
  const own = (0, import_keys.parseAddress)(peer)?.value;
  return !entries.some((entry) => (0, import_keys.parseAddress)(entry)?.value === own);
}
function mayBeSilentProxy({ peer = "", headers }, caller) {
  return caller === (0, import_keys.addressKey)(peer) && (0, import_keys.isPrivate)(peer) && PROXY_HEADERS.every((name) => !headers[name]);
}
module.exports = { ...module.exports };
