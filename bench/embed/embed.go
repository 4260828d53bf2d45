// Package embed has benchmarks that compare Stint with other limiters that run inside one program:
// go-chi/httprate, sethvargo/go-limiter, and a map of golang.org/x/time/rate. `go run ./bench
// embed` runs them and prints a table.
package embed

// Limiters names the limiters of BenchmarkHit. The others are compared with the first.
var Limiters = []string{"time-rate", "httprate", "go-limiter", "stint-table", "stint-Server.Allow"}
