// Package fetched keeps what policies fetch from URLs through restarts and outages: the public keys of token issuers,
// and tables. A node saves them under --data, and exchanges them with its peers.
package fetched
