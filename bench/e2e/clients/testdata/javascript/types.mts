// Compiled, but never run: the declarations accept correct use and reject mistakes.

import express, { type Request } from "express"
import { Client, type Decision, type Job } from "stint-limiter"
import { rateLimit } from "stint-limiter/express"

const limiter = new Client(["127.0.0.1:7070"], { onError: "deny", tls: { ca: "" } })
const decision: Decision = await limiter.allow("account:42", ["100/1m"], { hits: 2 })
const job: Job = await limiter.acquire("exports", "20 concurrent max=5m", { wait: decision.retry_ms })
await job.settle(job.signal.aborted ? 0 : undefined)
express().use(rateLimit(limiter, { attributes: (req) => ({ api_key: req.get("X-Api-Key") }) }))
express().use(rateLimit(limiter, { attributes: async (req: Request) => ({ team: req.params.team }) }))
express().use(rateLimit(limiter))

// @ts-expect-error: not a failure mode
new Client(["127.0.0.1:7070"], { onError: "open" })
// @ts-expect-error: not a TLS option
new Client(["127.0.0.1:7070"], { tls: { ca: 1 } })
// @ts-expect-error: hits is a number
await limiter.allow("account:42", "100/1m", { hits: "2" })
// @ts-expect-error: not a field of a decision
decision.denied
// @ts-expect-error: not a field of a request
rateLimit(limiter, { attributes: (req) => ({ user: req.nonsense }) })
