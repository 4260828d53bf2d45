import { Readable } from "node:stream"
import Fastify from "fastify"
import { rateLimit } from "stint-limiter/fastify"
import { limiter, plan, port, stats } from "./api.mjs"

const app = Fastify({ bodyLimit: 50 << 20 })
if (limiter) app.addHook("onRequest", rateLimit(limiter))

app.removeAllContentTypeParsers()
app.addContentTypeParser("*", { parseAs: "buffer" }, (request, body, done) => done(null, body))

app.get("/stats", async () => stats())

app.all("/*", async (request, reply) => {
  const { status, headers, text, stream } = await plan(request.url, (name) => request.headers[name], request.body)
  return reply.code(status).headers(headers).send(stream ? Readable.from(stream) : text)
})

await app.listen({ port, host: "127.0.0.1", backlog: 2048 })
