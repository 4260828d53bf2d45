import http from "node:http"
import { Client } from "stint-limiter"
import { rateLimit } from "stint-limiter/websocket"
import { WebSocketServer } from "ws"

const limiter = new Client(["10.0.0.1:7070", "10.0.0.2:7070", "10.0.0.3:7070"])
const admit = rateLimit(limiter, {
  attributes: async (req) => ({ user: (await findUser(req.headers.authorization))?.id }), // your own
})
const sockets = new WebSocketServer({ noServer: true })
const server = http.createServer() // or what Express's app.listen() returns
server.on("upgrade", async (req, socket, head) => {
  if (!(await admit(req, socket))) return // it has sent the policy's response
  sockets.handleUpgrade(req, socket, head, (client) => client.send("hello"))
})
server.listen(8080, "127.0.0.1")
