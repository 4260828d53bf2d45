// Package jwt verifies JSON Web Tokens (RFC 7519) and extracts their claims. It opens no sockets:
// keys come from a jwks.Source.
//
// A token passes these steps, cheapest first:
//
//	cache → syntax → issuer, audience and lifetime → key → CPU budget → signature
//
// The key selects the algorithm. Of a token's header, only `kid` and `alg` are used, and only to
// select among the issuer's keys. Keys and URLs in the header are ignored.
package jwt
