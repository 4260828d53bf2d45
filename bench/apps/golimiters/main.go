// Golimiters is the Go application of apps.Contests. Its argument is the port.
//
// This file also compiles alone against an older release, which then runs the policy in api.yaml.
package main

import (
	"fmt"
	"log"
	"net/http"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/stint-limiter/stint/transport/client"
	"github.com/stint-limiter/stint/transport/middleware"
	"github.com/stint-limiter/stint/transport/policy"
)

// limiters has the middleware for each value of apps.Limiter.
var limiters = map[string]func(http.Handler) http.Handler{
	"":       func(next http.Handler) http.Handler { return next },
	"policy": withPolicy,
}

func main() {
	hello := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "hello") })
	http.Handle("GET /plain", limiters[os.Getenv("LIMITER")](hello))
	http.HandleFunc("GET /stats", serveCPUTime)
	log.Fatal(http.ListenAndServe("127.0.0.1:"+os.Args[1], nil))
}

func withPolicy(next http.Handler) http.Handler {
	policies, problems := policy.Load(time.Now(), "api.yaml")
	if len(policies) == 0 {
		log.Fatal(problems)
	}
	return middleware.New(newClient(), policies...)(next)
}

func newClient() *client.Client {
	nodes, err := client.New(client.Config{Addrs: strings.Split(os.Getenv("NODES"), ",")})
	if err != nil {
		log.Fatal(err)
	}
	return nodes
}

func serveCPUTime(w http.ResponseWriter, _ *http.Request) {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		log.Fatal(err)
	}
	fmt.Fprintf(w, `{"cpu_seconds": %f}`, time.Duration(usage.Utime.Nano()+usage.Stime.Nano()).Seconds())
}
