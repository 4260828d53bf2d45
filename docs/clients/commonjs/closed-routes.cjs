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
  ClosedRoutes: () => ClosedRoutes
});
module.exports = __toCommonJS(stdin_exports);
const MAX_ROUTES = 4096;
const MAX_PATTERNS = 256;
const MAX_ROUTE_LENGTH = 512;
const REOPEN_AFTER = 6e4;
class ClosedRoutes {
  /** @type {Map<string, number>} the oldest first */
  #reportedAt = /* @__PURE__ */ new Map();
  /** @type {Map<string, RegExp>} the routes that have wildcards */
  #patterns = /* @__PURE__ */ new Map();
  /** @type {Set<string>} routes that match a pattern without its rule, as an exempt /health does /{slug}; the oldest first */
  #exceptions = /* @__PURE__ */ new Set();
  /**
   * @param {Incoming} incoming
   * @param {boolean} failsClosed
   * @param {string} [pattern] the path of the policy's pattern
   */
  learn(incoming, failsClosed, pattern) {
    if (!failsClosed && this.#reportedAt.size === 0) return;
    if (pattern?.includes("{")) {
      const route = routeOf({ method: incoming.method, path: pattern });
      const isNew = !this.#patterns.has(route);
      if (isNew && this.#patterns.size < MAX_PATTERNS) this.#patterns.set(route, expressionOf(route));
    }
    const now = performance.now();
    if (failsClosed) this.#exceptions.delete(routeOf(incoming));
    const routes = this.#routesOf(incoming);
    if (!failsClosed && routes.length > 1) this.#exceptions.add(routes[0]);
    if (this.#exceptions.size > MAX_ROUTES) this.#exceptions.delete(this.#exceptions.keys().next().value ?? "");
    for (const route of routes) {
      if (failsClosed) {
        this.#reportedAt.delete(route);
        this.#reportedAt.set(route, now);
      } else if (now - (this.#reportedAt.get(route) ?? now) >= REOPEN_AFTER) {
        this.#forget(route);
      }
    }
    while (this.#reportedAt.size > MAX_ROUTES) this.#forget(this.#reportedAt.keys().next().value ?? "");
  }
  /** @param {Incoming} incoming */
  has(incoming) {
    return this.#routesOf(incoming).some((route) => this.#reportedAt.has(route));
  }
  /** @param {Incoming} incoming */
  #routesOf(incoming) {
    const routes = [routeOf(incoming)];
    if (this.#exceptions.has(routes[0])) return routes;
    for (const [route, expression] of this.#patterns) if (expression.test(routes[0])) routes.push(route);
    return routes;
  }
  /** @param {string} route */
  #forget(route) {
    this.#reportedAt.delete(route);
    this.#patterns.delete(route);
  }
}
function expressionOf(route) {
  const literals = route.split(/\{[^}]*\}/).map((text) => text.replace(/\W/g, "\\$&"));
  return new RegExp(`^${literals.join("[^/]+")}$`);
}
function routeOf({ method, path }) {
  const segments = path.split("?", 1)[0].slice(0, MAX_ROUTE_LENGTH).toLowerCase().split("/");
  return `${method === "HEAD" ? "GET" : method} ${segments.filter(Boolean).join("/")}`;
}
module.exports = { ...module.exports };
