import { type ExecutionContext, UseGuards } from "@nestjs/common"
import { Client } from "stint-limiter"
import { rateLimit } from "stint-limiter/express"

let limiter: Client | undefined

export function Limit(name: string, limits: string) {
  let limit: ReturnType<typeof rateLimit> | undefined
  const canActivate = (context: ExecutionContext) => new Promise<boolean>((resolve, reject) => {
    limiter ??= new Client(process.env.STINT_URL) // not at import, when @nestjs/config has yet to read .env
    limit ??= rateLimit(limiter, { name, limits })
    const http = context.switchToHttp()
    // If the request is denied, this responds, and the handler never runs.
    limit(http.getRequest(), http.getResponse(), (error) => (error ? reject(error) : resolve(true)))
  })
  return UseGuards({ canActivate })
}
