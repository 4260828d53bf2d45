// Generated from transport/javascript/closed-routes.mjs by `.ci/clients/javascript/generate`. Do not edit.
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
  failsClosed: () => failsClosed
});
module.exports = __toCommonJS(stdin_exports);
var import_conditions = require("./conditions.cjs");
var import_targets = require("./targets.cjs");
function failsClosed(policies, incoming, supplied, callers, hasFallback) {
  const request = withSuppliedRoute(incoming, supplied);
  return policies.some((policy) => {
    const match = new Match(policy, request, new import_conditions.Conditions(policy.attributes, request, supplied, callers));
    const rules = policy.rules.filter((rule) => !(hasFallback && rule.by_default));
    return !match.isCovered(policy.exempt) && rules.some((rule) => match.applies(rule));
  });
}
function withSuppliedRoute(incoming, { method, path, host }) {
  return {
    ...incoming,
    method: method ? String(method) : incoming.method,
    path: path ? Buffer.from(String(path)).toString("latin1") : incoming.path,
    headers: host ? { ...incoming.headers, ":authority": String(host) } : incoming.headers
  };
}
class Match {
  #policy;
  #targets;
  #conditions;
  /**
   * @param {ClosedPolicy} policy
   * @param {Incoming} request
   * @param {Conditions} conditions
   */
  constructor(policy, request, conditions) {
    this.#policy = policy;
    this.#targets = (0, import_targets.targetsOf)(request, Boolean(policy.method_override));
    this.#conditions = conditions;
  }
  /** @param {Rule} rule */
  applies(rule) {
    if (rule.otherwise && (this.isCovered(this.#policy.claims) || this.isCovered(this.#policy.otherwise_exempt))) return false;
    return this.#targets.some((target) => this.#hasRoute(rule, target)) && this.#conditions.mayHold(rule.when) && (rule.keys ?? [[]]).some((key) => key.every((name) => this.#conditions.mayHave(name))) && !this.isCovered(rule.exempt);
  }
  /** @param {Selection[]} selections */
  isCovered(selections = []) {
    const certain = selections.filter(({ when }) => this.#conditions.mustHold(when));
    return this.#targets.every((target) => certain.some((selection) => this.#hasRoute(selection, target)));
  }
  /**
   * @param {Selection} selection
   * @param {import("./targets.cjs").Target} target
   */
  #hasRoute({ match }, target) {
    return !match || match.some((pattern) => (0, import_targets.matches)(pattern, target, Boolean(this.#policy.ignore_case)));
  }
}
module.exports = { ...module.exports };
