// The Express middleware beside other middleware that wraps the response, in both orders.

import assert from "node:assert/strict"
import { randomBytes } from "node:crypto"
import { once } from "node:events"
import http from "node:http"
import { Readable, pipeline } from "node:stream"
import { test } from "node:test"
import { createGunzip } from "node:zlib"
import compression from "compression"
import express from "express"
import session from "express-session"
import { rateLimit } from "stint-limiter/express"
import { limiter, newUser, options, overHTTP1, serve, signal, whole } from "./setup.mjs"

/** Requests a path whose rule has `outcomes`, and inflates the response. */
async function get(t, handlers, headers = newUser()) {
  const send = overHTTP1(await serve(t, http.createServer(express().use(handlers))))
  const response = await send("/v1/guess", { headers: { ...headers, "Accept-Encoding": "gzip" } })
  assert.equal(response.headers["x-ratelimit-remaining"], "4")
  const isCompressed = response.headers["content-encoding"] === "gzip"
  return { ...response, isCompressed, stream: isCompressed ? response.stream.pipe(createGunzip()) : response.stream }
}

const parts = Array.from({ length: 40 }, () => randomBytes(20_000).toString("hex"))
const text = parts.join("")

const writers = {
  "send": (res) => res.send(text),
  "end": (res) => res.end(text),
  "writeHead": (res) => res.writeHead(200, { "X-Own": "1" }).end(text),
  "flushHeaders": (res) => {
    res.flushHeaders()
    res.end(text)
  },
  "pipe": (res) => Readable.from(parts).pipe(res),
  "a pipeline of small parts": (res) => pipeline(Readable.from(["", ...text.match(/.{1,4000}/g)]), res, () => {}),
  "a loop that waits for drain": async (res) => {
    for (const part of [text[0], ...text.slice(1).match(/.{1,300000}/g)]) {
      if (!res.write(part)) await new Promise((resolve) => res.on("drain", resolve))
    }
    res.end()
  },
  "cork": (res) => {
    res.cork()
    for (const part of parts) res.write(part)
    res.uncork()
    res.end()
  },
}

for (const [order, arrange] of Object.entries({
  before: (other) => [other, rateLimit(limiter)],
  after: (other) => [rateLimit(limiter), other],
})) {
  for (const [name, write] of Object.entries(writers)) {
    for (const [type, isCompressed] of [["text/plain", true], ["image/png", false]]) {
      test(`compression ${order}: ${type} written with ${name} arrives whole`, options, async (t) => {
        const response = await whole(get(t, [arrange(compression()), (req, res) => write(res.type(type))]))
        assert.deepEqual([response.isCompressed, response.text.length, response.text === text], [isCompressed, text.length, true])
      })
    }
  }

  for (const start of ["write", "writeHead", "flushHeaders"]) {
    test(`compression ${order}: a flushed event after ${start} arrives at once`, options, async (t) => {
      const { stream, isCompressed } = await get(t, [arrange(compression()), (req, res) => {
        res.type("text/event-stream")
        if (start !== "write") res[start](200)
        res.write("data: 1\n\n")
        res.flush()
      }])
      assert.deepEqual([isCompressed, String(await once(stream, "data"))], [true, "data: 1\n\n"])
    })
  }

  test(`compression ${order}: a short response is not compressed`, options, async (t) => {
    const response = await whole(get(t, [arrange(compression()), (req, res) => res.type("text").end("hello")]))
    assert.deepEqual([response.isCompressed, response.text], [false, "hello"])
  })

  for (const name of ["send", "end", "pipe"]) {
    test(`express-session ${order}, and compression: a response written with ${name} has its cookie`, options, async (t) => {
      const sessions = session({ secret: "test", resave: false, saveUninitialized: true })
      const response = await whole(get(t, [compression(), arrange(sessions), (req, res) => writers[name](res.type("text"))]))
      assert.deepEqual([response.text === text, response.headers["set-cookie"].length], [true, 1])
    })
  }

  test(`middleware ${order} that adds methods with the write and end that it has found`, options, async (t) => {
    const events = (req, res, next) => {
      const { write, end } = res
      Object.assign(res, { event: (data) => write.call(res, data), last: (data) => end.call(res, data) })
      next()
    }
    const go = signal()
    const response = await get(t, [arrange(events), async (req, res) => {
      res.write("a")
      res.event("b")
      await go
      res.last("c")
    }])
    go.resolve()
    assert.equal((await whole(response)).text, "abc")
  })
}
