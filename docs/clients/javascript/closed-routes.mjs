// Generated from transport/javascript/closed-routes.mjs by `.ci/clients/javascript/generate`. Do not edit.
// Remembers the routes whose rules have failure_mode: deny, so that middleware can deny them while no node responds.

/** @typedef {import("./admission.mjs").Incoming} Incoming */

const MAX_ROUTES = 4096
const MAX_PATTERNS = 256 // each request is compared with all
const MAX_ROUTE_LENGTH = 512
const REOPEN_AFTER = 60_000

/**
 * A route is a method and a path, which may be a pattern such as /reset/{token}. A rule may apply to only some callers of a
 * route. So a route reopens only when a node has not reported such a rule for a minute.
 */
export class ClosedRoutes {
  /** @type {Map<string, number>} the oldest first */
  #reportedAt = new Map()
  /** @type {Map<string, RegExp>} the routes that have wildcards */
  #patterns = new Map()
  /** @type {Set<string>} routes that match a pattern without its rule, as an exempt /health does /{slug}; the oldest first */
  #exceptions = new Set()

  /**
   * @param {Incoming} incoming
   * @param {boolean} failsClosed
   * @param {string} [pattern] the path of the policy's pattern
   */
  learn(incoming, failsClosed, pattern) {
    if (!failsClosed && this.#reportedAt.size === 0) return
    if (pattern?.includes("{")) {
      const route = routeOf({ method: incoming.method, path: pattern })
      const isNew = !this.#patterns.has(route)
      if (isNew && this.#patterns.size < MAX_PATTERNS) this.#patterns.set(route, expressionOf(route))
    }
    const now = performance.now()
    if (failsClosed) this.#exceptions.delete(routeOf(incoming))
    const routes = this.#routesOf(incoming)
    if (!failsClosed && routes.length > 1) this.#exceptions.add(routes[0])
    if (this.#exceptions.size > MAX_ROUTES) this.#exceptions.delete(this.#exceptions.keys().next().value ?? "")
    for (const route of routes) {
      if (failsClosed) {
        this.#reportedAt.delete(route)
        this.#reportedAt.set(route, now)
      } else if (now - (this.#reportedAt.get(route) ?? now) >= REOPEN_AFTER) {
        this.#forget(route)
      }
    }
    while (this.#reportedAt.size > MAX_ROUTES) this.#forget(this.#reportedAt.keys().next().value ?? "")
  }

  /** @param {Incoming} incoming */
  has(incoming) {
    return this.#routesOf(incoming).some((route) => this.#reportedAt.has(route))
  }

  /** @param {Incoming} incoming */
  #routesOf(incoming) {
    const routes = [routeOf(incoming)]
    if (this.#exceptions.has(routes[0])) return routes
    for (const [route, expression] of this.#patterns) if (expression.test(routes[0])) routes.push(route)
    return routes
  }

  /** @param {string} route */
  #forget(route) {
    this.#reportedAt.delete(route)
    this.#patterns.delete(route)
  }
}

/** @param {string} route has at most one wildcard in each segment */
function expressionOf(route) {
  const literals = route.split(/\{[^}]*\}/).map((text) => text.replace(/\W/g, "\\$&"))
  return new RegExp(`^${literals.join("[^/]+")}$`)
}

/**
 * Many routers take /Login/ for /login and HEAD for GET, so another spelling must not open a route.
 * @param {Pick<Incoming, "method" | "path">} incoming
 */
function routeOf({ method, path }) {
  const segments = path.split("?", 1)[0].slice(0, MAX_ROUTE_LENGTH).toLowerCase().split("/")
  return `${method === "HEAD" ? "GET" : method} ${segments.filter(Boolean).join("/")}`
}
