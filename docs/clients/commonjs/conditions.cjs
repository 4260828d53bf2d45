// Generated from transport/javascript/conditions.mjs by `.ci/clients/javascript/generate`. Do not edit.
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
  Conditions: () => Conditions
});
module.exports = __toCommonJS(stdin_exports);
var import_keys = require("./keys.cjs");
var import_targets = require("./targets.cjs");
const ABSENT = "";
class Conditions {
  #described;
  #incoming;
  #supplied;
  #callers;
  /**
   * @param {Record<string, Attribute>} described
   * @param {import("./admission.cjs").Incoming} incoming
   * @param {import("./stint.cjs").Attributes} supplied
   * @param {import("./callers.cjs").Callers} callers
   */
  constructor(described, incoming, supplied, callers) {
    this.#described = described;
    this.#incoming = incoming;
    this.#supplied = new Map(Object.entries(supplied).map(([name, value]) => [name, String(value ?? ABSENT)]));
    this.#callers = callers;
  }
  /** @param {Condition[]} conditions */
  mayHold(conditions = []) {
    return conditions.every((condition) => this.#outcomes(condition).includes(true));
  }
  /** @param {Condition[]} conditions */
  mustHold(conditions = []) {
    return conditions.every((condition) => !this.#outcomes(condition).includes(false));
  }
  /** @param {string} name */
  mayHave(name) {
    return this.#values(name)?.some((value) => value !== ABSENT) ?? true;
  }
  /** @param {Condition} condition */
  #outcomes(condition) {
    const values = this.#values(condition.attribute);
    return values?.map((value) => hasValue(condition, value) !== Boolean(condition.not)) ?? [true, false];
  }
  /**
   * Returns the values that a node could find, or nothing if only a node can tell.
   * @param {string} name
   */
  #values(name) {
    const { headers = [], query = [], cookies = [], inputs = [], ...attribute } = this.#described[name];
    const [incoming, supplied] = [this.#incoming, this.#supplied];
    if (attribute.address) return [supplied.get("ip") || this.#callers.address(incoming)];
    let values = [supplied.get(name) ?? ABSENT];
    if (!supplied.has(name)) {
      values = headers.flatMap((header) => (0, import_targets.headerLines)(incoming, header)).map((line) => line.trim());
      values.push(...query.flatMap((parameter) => (0, import_targets.queryValues)(incoming, parameter)));
      const hasInput = inputs.some((input) => supplied.get(input)) || attribute.body && incoming.size;
      if (cookies.some((cookie) => hasCookie(incoming, cookie))) return void 0;
      if (attribute.opaque || hasInput || values.length > 0 && !attribute.verbatim) return void 0;
      if (values.length === 0 || attribute.gateway && !this.#callers.trustsPeer(incoming)) values.push(ABSENT);
    }
    if (attribute.secret && values.some(Boolean)) return void 0;
    return attribute.lower ? values.map((value) => value.trim().toLowerCase()) : values;
  }
}
function hasCookie(incoming, name) {
  const fold = (text) => text.toLowerCase().replace(/[. []/g, "_");
  const pairs = (0, import_targets.headerLines)(incoming, "cookie").flatMap((line) => line.split(";"));
  return pairs.some((pair) => fold(pair.trim()).startsWith(`${fold(name)}=`));
}
function hasValue({ absent = false, networks = [], values = [] }, value) {
  if (value === ABSENT) return absent;
  const address = networks.length > 0 ? (0, import_keys.parseAddress)(value) : void 0;
  if (address && networks.some((network) => (0, import_keys.isInNetwork)(address, (0, import_keys.parseNetwork)(network)))) return true;
  return values.some((parts) => matchesParts(parts, value));
}
function matchesParts(parts, value) {
  if (parts.length === 1) return value === parts[0];
  if (!value.startsWith(parts[0])) return false;
  let rest = value.slice(parts[0].length);
  for (const part of parts.slice(1, -1)) {
    const at = rest.indexOf(part);
    if (at < 0) return false;
    rest = rest.slice(at + part.length);
  }
  return rest.endsWith(parts[parts.length - 1]);
}
module.exports = { ...module.exports };
