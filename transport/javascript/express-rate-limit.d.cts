import type { Client } from "./stint.cjs"

export type Count = { totalHits: number, resetTime: Date }

/** The options of the library that concern its store. */
export type LibraryOptions = {
  windowMs: number
  limit?: unknown
  /** The name of `limit` in version 6. */
  max?: unknown
  skipFailedRequests?: boolean | undefined
  skipSuccessfulRequests?: boolean | undefined
  passOnStoreError?: boolean | undefined
}

/** Keeps the counts of one limiter in a Stint cluster. If no node can decide, it throws, whatever the client's onError. */
export class StintStore {
  /**
   * Stores with the same prefix and window share their counts. `secret` says whether nodes get only a hash of each key.
   * By default they do, unless the key's request shows it to be no credential.
   */
  constructor(client: Client, options: { prefix: string, secret?: boolean | undefined })

  localKeys: boolean
  prefix: string

  /** The library calls this with its options. */
  init(options: LibraryOptions): void

  /** Counts a request, even beyond the limit. */
  increment(key: string): Promise<Count>

  /** Never rejects. Most versions of the library would not catch that, which ends the process. */
  decrement(key: string): Promise<void>

  /** Rejects in an outage. The library's types say that it returns nothing, so a caller need not catch that. */
  resetKey(key: string): Promise<void>

  /** Returns the count of a key, or undefined if it has none. */
  get(key: string): Promise<Count | undefined>

  /** Always throws, because the check API cannot list keys. */
  resetAll(): Promise<void>
}
