package server

import (
	"fmt"
	"testing"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
)

// BenchmarkCheck measures the whole path of a check on one node, with its usage record. Without regions
// it must not allocate.
func BenchmarkCheck(b *testing.B) {
	b.Run("alone", func(b *testing.B) { benchmarkCheck(b, Config{Name: "a", Port: freeBasePort(b)}) })
	b.Run("joined", func(b *testing.B) {
		c, _ := regionConfig(b, regionURL("us", freeBasePort(b))) // it is away, so the charges are only queued
		benchmarkCheck(b, c)
	})
}

func benchmarkCheck(b *testing.B, c Config) {
	s := start(b, c)
	defer s.Close()
	limit, err := bucket.Parse("4000000000/1h")
	if err != nil {
		b.Fatal(err)
	}
	keys := make([][]byte, 1000)
	for i := range keys {
		keys[i] = fmt.Append(nil, "key:", i)
	}
	r := transport.Request{Checks: []transport.Check{{Limits: []transport.Limit{transport.NewLimit("", transport.Inline, limit)}, Hits: 1}}}
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		r.Checks[0].Key = keys[i%len(keys)]
		if s.Check(&r); !r.Decisions[0].Allowed {
			b.Fatalf("Check = %+v, want it allowed", r.Decisions[0])
		}
	}
}
