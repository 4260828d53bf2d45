package server_test

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/stint-limiter/stint/node/server"
)

// This example runs an in-process rate limiter. To form a cluster, omit NoNetwork and list the other
// nodes in Join.
func Example() {
	s, err := server.Start(server.Config{NoNetwork: true, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		panic(err)
	}
	defer s.Close()

	for range 3 {
		d, err := s.Allow("account:42", "2/1m")
		if err != nil {
			panic(err) // invalid key or limit
		}
		fmt.Println(d.Allowed, d.Remaining, d.Via)
	}
	// Output:
	// true 1 holder
	// true 0 holder
	// false 0 holder
}

// This example lists the usage of each key in the last hour.
func ExampleServer_History() {
	s, err := server.Start(server.Config{NoNetwork: true, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		panic(err)
	}
	defer s.Close()
	for range 3 {
		if _, err := s.Allow("account:42", "2/1m"); err != nil {
			panic(err)
		}
	}

	now := time.Now()
	r := s.History(context.Background(), &server.HistoryQuery{From: now.Add(-time.Hour), To: now.Add(time.Minute)})
	for _, row := range r.Periods[0].Entries {
		fmt.Println(row.Key, row.Allowed, row.Denied)
	}
	fmt.Println(s.History(context.Background(), &server.HistoryQuery{Unit: server.HistoryDay}).Failed != nil)
	// Output:
	// account:42 2 1
	// true
}
