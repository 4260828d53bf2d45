// The oracle's Express application. applications_test.go describes its headers.

import express from "express"
import { Client } from "stint-limiter"
import { rateLimit } from "stint-limiter/express"

const limited = new Map() // the middleware of each X-Test-Setup

// JSON has no undefined, which is what a session without a user gives.
function session(req) {
  const values = Object.entries(JSON.parse(req.get("x-test-session")))
  return Object.fromEntries(values.map(([name, value]) => [name, value ?? undefined]))
}

const app = express()
app.use((req, res, next) => {
  const setup = req.get("x-test-setup")
  if (!limited.has(setup)) {
    const { node, callback, limits } = JSON.parse(setup)
    const forPolicy = callback ? { attributes: session } : {}
    limited.set(setup, rateLimit(new Client([node], { timeout: 10_000 }), limits ? { limits } : forPolicy))
  }
  limited.get(setup)(req, res, next)
})
app.use((req, res) => {
  req.resume().on("end", () => {
    res.status(Number(req.get("x-test-status")))
    res.set({ "X-Cost": req.get("x-test-cost"), "X-Test-Would-Deny": req.get("stint-would-deny") ?? "" })
    res.end("hello")
  })
})
app.listen(Number(process.argv[2]), "127.0.0.1")
