// Package access decides who may use the ports of a node for callers and operators. The ports
// between nodes have the cluster's secret instead.
//
//	role.go     what the owner of a token may do
//	routes.go   the role that each route needs: the one table of this kind
//	file.go     reads the file of --token-file; it has the hashes of the tokens and no secret
//	tokens.go   the tokens in force, and a new token
//	browser.go  refuses what a page of another site makes a browser send
//	guard.go    puts these together before the routes of a port
//
// A node without such a file asks nobody for a token. What browser.go refuses is refused on every node.
package access
