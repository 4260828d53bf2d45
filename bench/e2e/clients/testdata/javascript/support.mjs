// The real node that the Go test started, and fake nodes that fail in ways a real one cannot be made to.

import { once } from "node:events"
import http from "node:http"
import net from "node:net"

export const NODE = String(process.env.NODE_ADDRESS)
export const PATIENCE = 30_000 // a timeout that no passing test reaches

/**
 * Starts a server that does not keep the process alive, and returns its address.
 * @param {net.Server} server
 */
export async function listen(server) {
  server.on("connection", (socket) => socket.unref())
  await once(server.listen(0, "127.0.0.1"), "listening")
  server.unref()
  return `127.0.0.1:${/** @type {net.AddressInfo} */ (server.address()).port}`
}

/** Returns an address at which nothing listens. */
export async function refusingNode() {
  const server = net.createServer()
  const address = await listen(server)
  await once(server.close(), "close")
  return address
}

/**
 * Starts a node that decides as `decide` says. If that returns nothing, the node drops the connection.
 * @param {(check: import("stint-limiter").Check, req: http.IncomingMessage) => object | undefined} decide
 */
export function fakeNode(decide) {
  const server = http.createServer(async (req, res) => {
    let body = ""
    for await (const part of req) body += part
    const decision = decide(JSON.parse(body).checks[0], req)
    if (!decision) return res.destroy()
    res.setHeader("Content-Type", "application/json")
    res.end(JSON.stringify({ decisions: [decision] }))
  })
  return listen(server)
}
