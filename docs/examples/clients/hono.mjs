import { serve } from "@hono/node-server"
import { Hono } from "hono"
import { Client } from "stint-limiter"
import { rateLimit } from "stint-limiter/hono"

const limiter = new Client(["10.0.0.1:7070", "10.0.0.2:7070", "10.0.0.3:7070"])
const app = new Hono()
app.use(async (c, next) => {
  c.set("user", await findUser(c.req.header("Authorization"))) // your own
  await next()
})
app.use(rateLimit(limiter, { attributes: (c) => ({ user: c.get("user")?.id }) }))

app.get("/", (c) => c.text("hello\n"))
serve({ fetch: app.fetch, port: 8080, hostname: "127.0.0.1" })
