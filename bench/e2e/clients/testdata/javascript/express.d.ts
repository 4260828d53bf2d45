// The part of Express that these tests use. Debian's @types/express lacks a package that it imports.

declare module "express" {
  import { IncomingMessage, ServerResponse } from "node:http"

  export interface Request extends IncomingMessage {
    ip: string | undefined
    originalUrl: string
    params: Record<string, string>
    get(name: "set-cookie"): string[] | undefined
    get(name: string): string | undefined
  }

  export interface Response extends ServerResponse {
    locals: Record<string, any>
    send(body: string): this
  }

  export type RequestHandler = (req: Request, res: Response, next: (error?: any) => void) => void

  interface Application {
    (req: IncomingMessage, res: ServerResponse): void
    set(setting: string, value: unknown): this
    use(...handlers: RequestHandler[]): this
    use(path: string, ...handlers: RequestHandler[]): this
  }

  export default function express(): Application
}
