package pace_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"time"

	"github.com/stint-limiter/stint/transport/pace"
)

func ExampleTransport() {
	requests := 0
	someAPI := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		requests++
		if requests == 1 {
			w.Header().Set("Retry-After", "0")
			w.WriteHeader(http.StatusTooManyRequests)
		}
	}))
	defer someAPI.Close()

	api := &http.Client{Transport: &pace.Transport{
		SlowDown:   0.2,                   // below a fifth of the limit, spread out what is left
		MinBackoff: 10 * time.Millisecond, // an example must not wait long
	}}
	defer api.CloseIdleConnections()
	resp, err := api.Get(someAPI.URL)
	if err != nil {
		panic(err)
	}
	resp.Body.Close()
	fmt.Println(resp.StatusCode, "after", requests, "requests")
	// Output: 200 after 2 requests
}
