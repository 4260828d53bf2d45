package main

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"strconv"
	"time"

	"github.com/go-chi/httprate"
	"github.com/redis/go-redis/v9"

	"github.com/stint-limiter/stint/transport/middleware"
)

func init() {
	limiters["code"] = withLimitInCode
	limiters["redis"] = withHTTPRate
}

func userOf(r *http.Request) string { return r.Header.Get("X-User-Id") }

func withLimitInCode(next http.Handler) http.Handler {
	return middleware.LimitBy(newClient(), "plain", userOf, "1000000/1h")(next)
}

func withHTTPRate(next http.Handler) http.Handler {
	store := &redisStore{client: redis.NewClient(&redis.Options{Addr: os.Getenv("REDIS")})}
	key := func(r *http.Request) (string, error) { return userOf(r), nil }
	return httprate.LimitBy(1_000_000, time.Hour, key, httprate.WithLimitCounter(store))(next)
}

// A redisStore keeps httprate's counts. The library reads them, and then adds to them. Each step
// takes one round trip, which is the least that its interface allows.
type redisStore struct {
	client *redis.Client
	window time.Duration
}

func (s *redisStore) Config(_ int, window time.Duration) { s.window = window }

func (s *redisStore) Increment(key string, start time.Time) error {
	return s.IncrementBy(key, start, 1)
}

func (s *redisStore) IncrementBy(key string, start time.Time, hits int) error {
	ctx := context.Background()
	pipeline := s.client.Pipeline()
	pipeline.IncrBy(ctx, windowKey(key, start), int64(hits))
	pipeline.Expire(ctx, windowKey(key, start), 2*s.window)
	_, err := pipeline.Exec(ctx)
	return err
}

func (s *redisStore) Get(key string, current, previous time.Time) (int, int, error) {
	values, err := s.client.MGet(context.Background(), windowKey(key, current), windowKey(key, previous)).Result()
	if err != nil {
		return 0, 0, err
	}
	return countOf(values[0]), countOf(values[1]), nil
}

func windowKey(key string, start time.Time) string { return fmt.Sprint("go:", key, ":", start.Unix()) }

// countOf returns 0 for a key that Redis does not have.
func countOf(value any) int {
	text, _ := value.(string)
	count, _ := strconv.Atoi(text)
	return count
}
