// The shop in Express, Fastify or Hono, with the framework's default routing: node shop.mjs FRAMEWORK PORT.
// MIDDLEWARE is a JSON list, with the options of each layer of Stint's middleware.
import { Client } from "stint-limiter"

const [framework, port] = [process.argv[2], Number(process.argv[3])]
const { rateLimit } = await import(`stint-limiter/${framework}`)
const newClient = () => new Client(process.env.NODES.split(","), { timeout: 10_000 })
const layers = JSON.parse(process.env.MIDDLEWARE).map((options) => rateLimit(newClient(), options))

function addRoutes(app, respondWith) {
  for (const path of ["/login", "/login-help", "/exports"]) app.post(path, respondWith(`handled ${path}`))
  app.get("/items", respondWith("handled /items"))
  app.get("/items.js", respondWith("handled /items.js", "text/javascript"))
  app.delete("/orders", respondWith("handled /orders"))
}

if (framework === "express") {
  const app = (await import("express")).default()
  for (const layer of layers) app.use(layer)
  addRoutes(app, (text, type = "text/html") => (req, res) => res.type(type).send(text))
  app.listen(port, "127.0.0.1")
} else if (framework === "fastify") {
  const app = (await import("fastify")).default()
  for (const layer of layers) app.addHook("onRequest", layer)
  addRoutes(app, (text, type = "text/plain") => async (request, reply) => reply.type(type).send(text))
  await app.listen({ port, host: "127.0.0.1" })
} else {
  const { Hono } = await import("hono")
  const { serve } = await import("@hono/node-server")
  const app = new Hono()
  for (const layer of layers) app.use(layer)
  addRoutes(app, (text, type = "text/plain") => (c) => c.body(text, 200, { "Content-Type": type }))
  serve({ fetch: app.fetch, port, hostname: "127.0.0.1" })
}
