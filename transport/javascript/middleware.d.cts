// The options that rateLimit has in all frameworks.

import type { Attributes, Value } from "./stint.cjs"

type Returned<T> = T | null | undefined | Promise<T | null | undefined>

/** R is the framework's request, and D its function that answers a denial. */
export type Options<R, D> = {
  /** One or more rates, such as "5/1m". Without them, the nodes' policies apply. */
  limits?: string | readonly string[] | undefined
  /** Returns who is counted under `limits`. By default, and for undefined, that is the client's address. */
  key?: ((request: R) => Returned<Value>) | undefined
  /** Whether nodes get only a hash of the key. By default they do if it is a credential of the request. */
  secret?: boolean | undefined
  /** Limits with the same name count together. By default, each route counts alone. */
  name?: string | undefined
  /** Exempts a request from `limits` by returning true, or a promise of that. Only Express and Fastify pass the response. */
  skip?: ((request: R, response: any) => unknown) | undefined
  /** Returns the request's rates, such as those of its user's plan. For undefined, `limits` apply. */
  limitsFor?: ((request: R) => Returned<string | readonly string[]>) | undefined
  /** The hits that a request spends. Anything but a positive number costs 1. */
  cost?: number | ((request: R) => Returned<number | string>) | undefined
  /** Refunds a request by returning false for the status of its response. */
  countIf?: ((status: number) => boolean) | undefined
  /** Clears the caller's hits by returning true for the status of a response. */
  resetIf?: ((status: number) => boolean) | undefined
  /** Responds to a denial. The status and the rate limit headers are already set. */
  onDenied?: D | undefined
  /** The name of the policy to apply. By default, the nodes' default policies apply. */
  policy?: string | undefined
  /** Supplies the policy with what only the application knows, such as the user. */
  attributes?: ((request: R) => Returned<Attributes>) | undefined
  /** The limits that replace the policy while no node can decide. */
  fallback?: string | readonly string[] | undefined
  /** The attribute by which they count. By default, it is the policy's key or the client's address. */
  fallbackBy?: string | undefined
}
