//go:build e2e

package client

import (
	"flag"
	"fmt"
	"strings"
	"testing"
)

var clusterNodes = flag.String("nodes", "", "comma-separated `addresses` of the running nodes that BenchmarkCluster calls")

// BenchmarkCluster runs both benchmarks on real nodes, in turn. `make run` starts three.
func BenchmarkCluster(b *testing.B) {
	if *clusterNodes == "" {
		b.Fatal("no nodes: start them with `make run`, and pass their addresses as -nodes HOST:PORT,HOST:PORT,HOST:PORT")
	}
	addrs := strings.Split(*clusterNodes, ",")
	for round := range 3 {
		b.Run(fmt.Sprintf("one/%d", round), func(b *testing.B) { oneCallers(b, addrs, "raw") })
		b.Run(fmt.Sprintf("client/%d", round), func(b *testing.B) { clientCallers(b, addrs, 1) })
		b.Run(fmt.Sprintf("client3/%d", round), func(b *testing.B) { clientCallers(b, addrs, 3) })
	}
}
