// Compiled, but never run: the middleware fits applications that use the frameworks' own types.

import express, { Router, type Request, type RequestHandler, type Response } from "express"
import Fastify, { type FastifyReply, type FastifyRequest } from "fastify"
import { Hono } from "hono"
import { Client } from "stint-limiter"
import { rateLimit } from "stint-limiter/express"
import { rateLimit as fastifyLimit } from "stint-limiter/fastify"
import { rateLimit as honoLimit } from "stint-limiter/hono"

interface Locals { user: { name: string } }
interface Params { id: string }
interface Query { page: string }
interface Login { email: string }

const limiter = new Client(process.env.STINT_URL)
const limits = ["5/1m", "100/1h"] as const
const limit = rateLimit(limiter, { limits })
const app = express()

app.get("/", limit, (_, res) => void res.send(res.locals.user.name + res.locals.stint.remaining))
app.get("/", rateLimit(limiter, { limits }), (_, res) => void res.send(res.locals.user.name))
Router().route("/:id").get(limit, (req, res) => void res.send(res.locals.user.name + req.params.id))

const typed: RequestHandler<Params, string, Login, Query, Locals> = (req, res) => void res.send(res.locals.user.name + req.query.page)
app.post("/:id", limit, typed)
app.post("/:id", [limit], typed)
app.post<Params, string, Login, Query, Locals>("/:id", limit, (_, res) => void res.send(res.locals.user.name))
app.post("/:id", rateLimit(limiter, { limits, key: (req: Request<Params, string, Login, Query, Locals>) => req.body.email }), typed)
export const asHandler: RequestHandler = limit

app.use(rateLimit(limiter, { limits, key: (req: Request<Params>) => req.params.id }))
app.use(rateLimit(limiter, { limits, key: (req) => req.res?.locals.user.id ?? req.header("X-Team") ?? req.ips[0] }))
app.use(rateLimit(limiter, { limits, skip: (_: Request, res: Response) => res.locals.isAdmin }))
app.use(rateLimit(limiter, { attributes: (req): Login => req.body }))
await limiter.check({ email: "ann@example.com" } as Login)
await limiter.allow("account:42", limits)

type Route = { Params: Params; Body: Login; Querystring: Query; Reply: { isOwn: boolean } }
const key = (request: FastifyRequest<Route>) => request.body.email
const preHandler = fastifyLimit(limiter, { limits, key, skip: (_, reply: FastifyReply) => reply.sent })
Fastify().post<Route>("/:id", { preHandler }, async (request) => ({ isOwn: request.body.email === request.params.id }))

new Hono<{ Variables: Locals }>().get("/:id", honoLimit(limiter, { limits }), (c) => {
  // @ts-expect-error: the middleware does not weaken the types of the route
  c.get("user").nonsense
  return c.text(c.get("user").name + c.req.param("id"))
})
