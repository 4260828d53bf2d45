// Generated from transport/javascript/keys.mjs by `.ci/clients/javascript/generate`. Do not edit.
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
  addressKey: () => addressKey,
  isInNetwork: () => isInNetwork,
  isPrivate: () => isPrivate,
  parseAddress: () => parseAddress,
  parseNetwork: () => parseNetwork,
  sha256: () => sha256,
  valueKey: () => valueKey
});
module.exports = __toCommonJS(stdin_exports);
var import_node_crypto = require("node:crypto");
var import_node_net = require("node:net");
const MAX_VALUE_BYTES = 128;
const IPV4_PREFIXES = [0xffffn, 0x64ff9bn << 64n];
const MAPPED = "::ffff:";
const PRIVATE = /^ip=(127\.|10\.|192\.168\.|172\.(1[6-9]|2\d|3[01])\.|::1\/|f[cd][\da-f]{2}:)/;
const BARE = /^[\w.@~:+/-]+$/;
const INVISIBLE = /[\p{Cc}\p{Cs}\u061c\u200b-\u200f\u2028-\u202e\u2060-\u206f\ufeff]/gu;
function parseAddress(text) {
  const withPort = /^\[(.*)\](?::\d{1,5})?$/.exec(text) ?? /^([^:]*):\d{1,5}$/.exec(text);
  const [plain] = (withPort?.[1] ?? text).split("%");
  if ((0, import_node_net.isIPv4)(plain)) return { bits: 32, value: plain.split(".").reduce((value2, byte) => (value2 << 8n) + BigInt(byte), 0n) };
  if (!(0, import_node_net.isIPv6)(plain)) return void 0;
  const [head, tail = []] = shortestIPv6(plain).split("::").map((part) => part.split(":").filter(Boolean));
  const groups = [...head, ...Array(8 - head.length - tail.length).fill("0"), ...tail];
  const value = BigInt(`0x${groups.map((group) => group.padStart(4, "0")).join("")}`);
  return IPV4_PREFIXES.includes(value >> 32n) ? { bits: 32, value: value & 0xffffffffn } : { bits: 128, value };
}
function parseNetwork(text) {
  const [address, length] = text.split("/");
  return { ...parseAddress(address), length: Number(length) };
}
function isInNetwork(address, { bits, value, length }) {
  return bits === address.bits && prefixOf(address, length) === value;
}
function prefixOf({ bits, value }, length) {
  const rest = BigInt(bits - length);
  return value >> rest << rest;
}
function addressKey(text, ipv6Prefix = 64) {
  if ((0, import_node_net.isIPv4)(text)) return `ip=${text}`;
  if (text.startsWith(MAPPED) && (0, import_node_net.isIPv4)(text.slice(MAPPED.length))) return `ip=${text.slice(MAPPED.length)}`;
  const address = parseAddress(text);
  if (!address) return `ip=${written(text || "unknown")}`;
  if (address.bits === 32) return `ip=${[24n, 16n, 8n, 0n].map((shift) => address.value >> shift & 255n).join(".")}`;
  const digits = prefixOf(address, ipv6Prefix).toString(16).padStart(32, "0");
  return `ip=${shortestIPv6(digits.replace(/.{4}(?!$)/g, "$&:"))}/${ipv6Prefix}`;
}
function isPrivate(text) {
  return PRIVATE.test(addressKey(text, 128));
}
function valueKey(text) {
  const isAddress = text.includes(":") ? (0, import_node_net.isIPv6)(text) && !text.includes("%") : (0, import_node_net.isIPv4)(text);
  return isAddress ? addressKey(text) : `key=${written(text)}`;
}
function sha256(text) {
  return (0, import_node_crypto.createHash)("sha256").update(text).digest("hex");
}
function written(value) {
  const inHex = (character) => Buffer.from(character).toString("hex").replace(/../g, "\\x$&");
  const text = BARE.test(value) ? value : `"${value.replace(/["\\]/g, "\\$&").replace(INVISIBLE, inHex)}"`;
  return Buffer.byteLength(text) > MAX_VALUE_BYTES ? `sha256:${sha256(value).slice(0, 16)}` : text;
}
function shortestIPv6(address) {
  return new URL(`http://[${address}]`).hostname.slice(1, -1);
}
module.exports = { ...module.exports };
