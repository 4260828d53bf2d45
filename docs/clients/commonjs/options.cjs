// Generated from transport/javascript/options.mjs by `.ci/clients/javascript/generate`. Do not edit.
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
  misspelledLimits: () => misspelledLimits,
  usesLimits: () => usesLimits,
  validateOptions: () => validateOptions
});
module.exports = __toCommonJS(stdin_exports);
const OF_LIMITS = ["limits", "key", "name", "skip"];
const OF_POLICY = ["policy", "attributes", "fallback", "fallbackBy"];
const EXAMPLE = 'as in rateLimit(client, { limits: "5/1m" })';
const APPLIES_POLICIES = "It applies only the nodes' policies.";
function misspelledLimits(options, createLimits) {
  const { limit, ...others } = Object(options);
  const isRate = [limit].flat().every((text) => typeof text === "string" && text.includes("/"));
  if (!isRate || !Object.keys(others).every((name) => name !== "limits" && OF_LIMITS.includes(name))) return void 0;
  try {
    const limits = createLimits({ ...others, limits: limit });
    process.emitWarning(`rateLimit takes limit for limits: rename it, ${EXAMPLE}`, "Stint");
    return limits;
  } catch {
    return void 0;
  }
}
function usesLimits(options) {
  if (OF_POLICY.some((name) => options[name])) return false;
  if (options.limits !== void 0) return true;
  const has = (name) => name in Object(options);
  return has("limits") && !OF_POLICY.some(has);
}
function validateOptions(options) {
  if (typeof options !== "object" || Array.isArray(options)) {
    process.emitWarning(`the options of rateLimit must be an object, ${EXAMPLE}. ${APPLIES_POLICIES}`, "Stint");
    return;
  }
  const given = Object.keys(options).filter((name) => Reflect.get(options, name) !== void 0);
  const hasLimits = usesLimits(options);
  const unused = given.filter((name) => !(hasLimits ? OF_LIMITS : OF_POLICY).includes(name));
  if (unused.length === 0) return;
  const text = `rateLimit does not use ${unused.join(", ")}: it takes limits with key, name and skip, ${EXAMPLE}, or else ${OF_POLICY.join(", ")}`;
  if (hasLimits) throw new TypeError(text);
  process.emitWarning(`${text}. ${APPLIES_POLICIES}`, "Stint");
}
module.exports = { ...module.exports };
