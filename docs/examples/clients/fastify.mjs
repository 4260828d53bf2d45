import Fastify from "fastify"
import { Client } from "stint-limiter"
import { rateLimit } from "stint-limiter/fastify"

const limiter = new Client(["10.0.0.1:7070", "10.0.0.2:7070", "10.0.0.3:7070"])
const app = Fastify()
app.decorateRequest("user", null)
app.addHook("onRequest", async (request) => {
  request.user = await findUser(request.headers.authorization) // your own
})
app.addHook("onRequest", rateLimit(limiter, { attributes: (request) => ({ user: request.user?.id }) }))

app.get("/", async () => "hello\n")
await app.listen({ port: 8080, host: "127.0.0.1" })
