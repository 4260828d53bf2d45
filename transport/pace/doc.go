// Package pace keeps an HTTP client within the rate limits of the APIs that it calls. It does not
// need a Stint node.
//
//	api := &http.Client{Transport: &pace.Transport{SlowDown: 0.2}}
//
// [Transport] retries throttled requests after the delay that the API specifies, and can slow down
// before a limit is reached. [ReadRateLimit] and [RetryAfter] parse the common rate limit headers.
// With Client.Transport of package client, several programs share an API's limits and its pauses.
package pace
