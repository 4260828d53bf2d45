// Generated from transport/javascript/express-routes.mjs by `.ci/clients/javascript/generate`. Do not edit.
// Names the place of a middleware in an Express application, such as "POST /orgs/:org/login".
//
// req.route has only the last part of the pattern. req.baseUrl has the rest as the client has spelled it, so a client could
// get a new counter with each request. The patterns of mounts are only in the layers of Express's routers.

import { unescape as decode } from "node:querystring"
import { routeName } from "./limits.mjs"

/** @typedef {Record<string, any>} Layer */

// Has the first name that was derived from a request, so that later requests cannot add others.
/** @type {WeakMap<object, string>} */
const derived = new WeakMap()

/**
 * Returns "" for middleware of the whole application.
 * @param {Record<string, any>} req
 * @param {object} middleware
 */
export function expressRoute(req, middleware) {
  const isOwn = (/** @type {Layer} */ layer) => layer.handle === middleware
  /** @type {Layer[]} */
  const handlers = req.route?.stack ?? []
  const own = handlers.filter(isOwn)
  if (own.length === 0) { // it was added with use(), or another function wraps it
    const mounts = mountsOf(req, isOwn)
    if (mounts !== undefined) return mounts
    if (!req.route) return firstName(middleware, (req.baseUrl ?? "").toLowerCase())
  }
  const methods = (own.length > 0 ? own : handlers).map((layer) => layer.method ?? "all")
  const mounts = mountsOf(req, (layer) => layer.route === req.route) ?? firstName(req.route, (req.baseUrl ?? "").toLowerCase())
  return routeName(methods, mounts + req.route.path)
}

/**
 * Returns the pattern of req.baseUrl at a layer.
 * @param {Record<string, any>} req
 * @param {(layer: Layer) => boolean} isWanted
 */
function mountsOf({ app, baseUrl = "" }, isWanted) {
  const stack = (app?._router ?? app?.router)?.stack // Express 4 has the former
  if (!stack) return undefined
  const ofApplication = String(app.path()).replace(/\/+/g, "/").replace(/\/$/, "") // if it is mounted in another
  const rest = baseUrl.split("/").slice(ofApplication.split("/").length)
  const ofRouters = search(stack, ["", ...rest].join("/"), isWanted)
  return ofRouters === undefined ? undefined : ofApplication + ofRouters
}

/**
 * @param {Layer[]} stack
 * @param {string} base what the mounts have yet to match
 * @param {(layer: Layer) => boolean} isWanted
 * @returns {string | undefined}
 */
function search(stack, base, isWanted) {
  for (const layer of stack) {
    if (layer.route) {
      if (isWanted(layer) && /^\/*$/.test(base)) return ""
      continue
    }
    const matched = (isWanted(layer) || layer.handle.stack) && layer.match(base || "/")
    if (!matched) continue
    const { path, params, pattern } = matched === true ? layer : matched // older routers keep the match in the layer
    const own = String(pattern ?? firstName(layer, patternOf(path, params))).replace(/\/$/, "")
    const rest = base.slice(path.length)
    if (isWanted(layer) && /^\/*$/.test(rest)) return own
    const inner = search(layer.handle.stack ?? [], rest, isWanted)
    if (inner !== undefined) return own + inner
  }
  return undefined
}

/**
 * Turns /Orgs/7 and { org: "7" } into /orgs/:org. If a parameter is not a whole segment, only the parameters remain.
 * @param {string} path
 * @param {Record<string, unknown>} params
 */
function patternOf(path, params) {
  const segments = path.toLowerCase().split("/")
  const values = path.split("/").map((segment) => decode(segment))
  for (const [name, value] of Object.entries(params).reverse()) {
    const at = values.lastIndexOf(String(value))
    if (at < 0) return Object.keys(params).map((each) => `/:${each}`).join("")
    segments[at] = `:${name}`
    values.length = at
  }
  return segments.join("/")
}

/**
 * @param {object} owner
 * @param {string} name
 */
function firstName(owner, name) {
  if (!derived.has(owner)) derived.set(owner, name)
  return derived.get(owner) ?? name
}
