// Generates applications with limits that have no name. A generator takes `pick`, which chooses from a list, and `declare`,
// which returns new middleware inside one of some wrappers, in a list that is empty if the test has removed the limit.
// It returns `send`, and the spellings of a request for each route.

import http from "node:http"
import { ExpressInstrumentation } from "@opentelemetry/instrumentation-express"
import express5 from "express"
import express4 from "express-4"
import Fastify from "fastify"
import { Hono } from "hono"
import oldRouter from "router-2.2"
import { rateLimit as expressLimit } from "stint-limiter/express"
import { rateLimit as fastifyLimit } from "stint-limiter/fastify"
import { rateLimit as honoLimit } from "stint-limiter/hono"
import { listen } from "./support.mjs"

const times = (count, make) => Array.from({ length: count }, make).flat()
const isPost = (request) => request.method === "POST"

/** Returns a function that sends a request such as "GET /a". */
export async function serve(app) {
  const address = await listen(http.createServer(app))
  return async (line) => {
    const [method, path] = line.split(" ")
    const response = await fetch(`http://${address}${path}`, { method })
    await response.arrayBuffer()
    return response
  }
}

/** Builds an application while OpenTelemetry instruments Express. */
export function traced(express, build) {
  const [definition] = new ExpressInstrumentation({ enabled: false }).getModuleDefinitions()
  definition.patch(express)
  try {
    return build()
  } finally {
    definition.unpatch(express)
  }
}

function expressApp(express, Router = express.Router) {
  return (pick, declare) => {
    const wrappers = [
      (limit) => limit,
      (limit) => limit,
      (limit) => (req, res, next) => limit(req, res, next),
      (limit) => (req, res, next) => (isPost(req) ? limit(req, res, next) : next()),
    ]
    const limits = () => times(pick([0, 1, 1, 2]), () => declare(expressLimit, wrappers))
    const use = (router, path) => limits().forEach((limit) => router.use(path, limit))
    const ok = (req, res) => res.end()
    const routes = []
    const [app, top] = [express(), Router()]
    use(app, "/")
    app.use(top)
    for (const n of [1, 2, 3]) {
      const [mount, ...prefixes] = pick([
        [`/v${n}`, `/v${n}`, `/V${n}`],
        [`/orgs${n}/:org`, `/orgs${n}/7`, `/orgs${n}/acme`, `/ORGS${n}/orgs${n}`],
        [`/p${n}/:id/x`, `/p${n}/7/x`, `/p${n}/x/x`],
        [new RegExp(`^/re${n}/[a-z]+`), `/re${n}/a`, `/re${n}/b`],
        [[`/login${n}`, `/signup${n}`], `/login${n}`, `/Login${n}`, ...(Router === oldRouter ? [] : [`/signup${n}`])],
        [express === express4 ? `/any${n}/*/end` : `/any${n}/*rest/end`, `/any${n}/a/end`, `/any${n}/a/b/end`],
      ])
      const isApplication = pick([false, false, true])
      const [outer, inner] = isApplication ? [app, express()] : [top, Router()]
      use(outer, mount)
      use(inner, "/")
      for (const [method, path] of [["get", "/a"], ["post", "/a"], ["post", "/b/:id"]]) {
        inner[method](path, ...limits(), ok)
        const lines = prefixes.map((prefix, id) => `${method.toUpperCase()} ${prefix}${path.replace(":id", id)}`)
        routes.push(method === "get" ? [...lines, `HEAD ${prefixes[0]}/A/`] : lines)
        if (Array.isArray(mount)) routes.push([lines[0].replace("login", "signup")])
      }
      outer.use(mount, inner)
    }
    return { send: serve(app), routes }
  }
}

function fastifyApp(pick, declare) {
  const wrappers = [
    (limit) => limit,
    (limit) => limit,
    (limit) => (request, reply, done) => (request.query.unlimited ? done() : limit(request, reply, done)),
  ]
  const limits = () => times(pick([0, 1, 1, 2]), () => declare(fastifyLimit, wrappers))
  const stage = () => pick(["onRequest", "preHandler"])
  const app = Fastify()
  const routes = []
  for (const [at, hooks] of [[stage(), limits()]]) hooks.forEach((hook) => app.addHook(at, hook))
  for (const prefix of ["/a", "/orgs/:org"]) {
    const [at, hooks] = [stage(), limits()]
    const declared = [[["GET"], "/"], [["POST"], "/"], [["GET", "POST"], "/both"]].map(([method, url]) => {
      const methods = method.includes("GET") ? [...method, "HEAD"] : method
      const lines = methods.map((name, id) => `${name} ${prefix.replace(":org", id)}${url}`)
      routes.push(lines, [`${lines[0]}?unlimited=1`])
      return { method, url, [stage()]: limits(), handler: async () => "" }
    })
    app.register(async (plugin) => {
      hooks.forEach((hook) => plugin.addHook(at, hook))
      declared.forEach((route) => plugin.route(route))
    }, { prefix })
  }
  return { send: (line) => app.inject({ method: line.split(" ")[0], url: line.split(" ")[1] }), routes }
}

function honoApp(pick, declare) {
  const wrappers = [(limit) => limit, (limit) => limit, (limit) => (c, next) => (isPost(c.req) ? limit(c, next) : next())]
  const limits = () => times(pick([0, 1, 1, 2]), () => declare(honoLimit, wrappers))
  const app = new Hono()
  const routes = []
  limits().forEach((limit) => app.use(limit))
  for (const prefix of ["/a", "/orgs/:org"]) {
    const inner = new Hono()
    if (pick([false, true])) inner.onError((error, c) => c.text("", 500)) // Hono then wraps its handlers
    limits().forEach((limit) => inner.use(limit))
    for (const methods of [["GET", "HEAD"], ["POST", "POST"]]) {
      inner.on(methods[0], "/x", ...limits(), (c) => c.text(""))
      routes.push(methods.map((method, id) => `${method} ${prefix.replace(":org", id)}/x`))
    }
    app.route(prefix, inner)
  }
  return { send: (line) => app.request(line.split(" ")[1], { method: line.split(" ")[0] }), routes }
}

export const generators = {
  "Express 5": expressApp(express5),
  "Express 5 with router 2.2": expressApp(express5, oldRouter),
  "Express 5 with tracing": (...args) => traced(express5, () => expressApp(express5)(...args)),
  "Express 4": expressApp(express4),
  "Express 4 with tracing": (...args) => traced(express4, () => expressApp(express4)(...args)),
  Fastify: fastifyApp,
  Hono: honoApp,
}
