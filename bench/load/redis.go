package load

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"time"

	"github.com/go-redis/redis_rate/v10"
	"github.com/redis/go-redis/v9"
)

// Redis calls Redis through redis_rate. Throttle sends CL.THROTTLE to Stint. Both refill:
// redis_rate is GCRA, and the limits of CL.THROTTLE are token buckets.
var (
	Redis = Protocol{name: "Redis", maxBatch: 1000, plain: true, refills: true, dial: redisRate.dial}
	// The one address of RedisCluster is a comma-separated list of the primaries.
	RedisCluster = Protocol{name: "Redis Cluster", maxBatch: 1000, plain: true, refills: true, dial: redisRate.dialCluster}

	redisRate = redisCommand{
		prepare: func(c redis.UniversalClient) {
			// Load redis_rate's script, because a pipeline fails if the server does not have it
			// yet. If this check fails, so do the later ones, which report the error.
			_, _ = redis_rate.NewLimiter(scriptLoader{c}).Allow(context.Background(), "script", redis_rate.PerHour(1))
		},
		add: func(p redis.Pipeliner, key string, count, hits uint32) {
			limit := redis_rate.Limit{Rate: int(count), Burst: int(count), Period: time.Hour}
			_, _ = redis_rate.NewLimiter(pipelined{p}).AllowN(context.Background(), key, limit, int(hits))
		},
		read: func(response []any) Reply {
			if len(response) > 0 && response[0] != int64(0) {
				return Admitted
			}
			return Denied
		},
	}
	Throttle = Protocol{name: "CL.THROTTLE", maxBatch: 1000, plain: true, refills: true, spends: true, dial: redisCommand{
		prepare: func(redis.UniversalClient) {},
		add: func(p redis.Pipeliner, key string, count, hits uint32) {
			const hour = 3600
			// The burst equals the hourly refill.
			p.Do(context.Background(), "CL.THROTTLE", key, count-1, count, hour, hits)
		},
		read: func(n []any) Reply {
			switch {
			case len(n) != 5 || (n[2] == int64(0) && n[4] == int64(0)): // no node could decide
				return Failed
			case n[0] == int64(0):
				return Admitted
			}
			return Denied
		},
	}.dial}
)

// scriptLoader loads a script on all servers of a cluster, not only on the one that has the key.
type scriptLoader struct{ redis.UniversalClient }

func (l scriptLoader) Eval(ctx context.Context, script string, keys []string, args ...any) *redis.Cmd {
	l.ScriptLoad(ctx, script)
	return l.UniversalClient.Eval(ctx, script, keys, args...)
}

// pipelined makes redis_rate run its script in a pipeline. redis_rate parses the result
// immediately, so it gets a dummy: admitted, remaining, retry and reset.
type pipelined struct{ redis.Pipeliner }

func (l pipelined) EvalSha(ctx context.Context, sha string, keys []string, args ...any) *redis.Cmd {
	l.Pipeliner.EvalSha(ctx, sha, keys, args...)
	return redis.NewCmdResult([]any{int64(0), int64(0), "0", "0"}, nil)
}

// A redisCommand sends checks through go-redis, as a Go program would: one command per check, and
// one pipeline per request. That costs the generator more than HTTP does, so compare the server's
// CPU time per check rather than its rate.
type redisCommand struct {
	prepare func(c redis.UniversalClient)
	// add adds the command for a check to a pipeline.
	add func(p redis.Pipeliner, key string, count, hits uint32)
	// read parses the command's reply.
	read func(response []any) Reply
}

// dial returns connections that share a pool with one socket per caller.
func (r redisCommand) dial(p *Protocol, callers int, addr string) (func() checkConn, func() error, error) {
	o := &redis.Options{
		Addr: addr, PoolSize: callers, MinIdleConns: callers, DisableIdentity: true, ReadTimeout: p.timeout(), WriteTimeout: p.timeout(),
	}
	if p.GiveUpAfter > 0 {
		o.MinIdleConns, o.MaxRetries, o.DialTimeout = 0, -1, p.GiveUpAfter
	}
	c := redis.NewClient(o)
	r.prepare(c)
	return func() checkConn { return &redisConn{r, c} }, c.Close, nil
}

// dialCluster returns connections that share a client, which divides each pipeline by the slots of its keys.
func (r redisCommand) dialCluster(_ *Protocol, callers int, addrs string) (func() checkConn, func() error, error) {
	c := redis.NewClusterClient(&redis.ClusterOptions{
		Addrs: strings.Split(addrs, ","), PoolSize: callers, DisableIdentity: true, ReadTimeout: timeout, WriteTimeout: timeout,
	})
	r.prepare(c)
	return func() checkConn { return &redisConn{r, c} }, c.Close, nil
}

type redisConn struct {
	redisCommand
	client redis.UniversalClient
}

func (l *redisConn) send(f *template, keys []uint32, replies []Reply, _ *ViaCounts) error {
	clear(replies) // Failed
	p := l.client.Pipeline()
	for _, k := range keys {
		t := &f.terms[int(k)%len(f.terms)]
		l.add(p, f.prefix+strconv.Itoa(int(k)), t.Count(), t.Hits)
	}
	commands, err := p.Exec(context.Background())
	if len(commands) != len(keys) {
		return errors.Join(err, errors.New("not one reply per check"))
	}
	for i, command := range commands {
		if response, e := command.(*redis.Cmd).Slice(); e == nil { // each command has its own error
			replies[i] = l.read(response)
		}
	}
	return err
}

func (*redisConn) Close() {} // the pool is shared
