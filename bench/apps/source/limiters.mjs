// What the JavaScript applications with a choice of limiters share. Package apps describes the choices.

export const { LIMITER, REDIS } = process.env
export const [COUNT, WINDOW_MS] = [1_000_000, 3_600_000]

export const userOf = (request) => request.headers["x-user-id"]

/** The options of Stint's middleware, if that is the limiter. */
export const options = { code: { limits: "1000000/1h", name: "plain", key: userOf }, policy: {} }[LIMITER]

export function cpuTime() {
  const { user, system } = process.cpuUsage()
  return { cpu_seconds: (user + system) / 1e6 }
}
