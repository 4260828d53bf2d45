package load

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/go-redis/redis_rate/v10"
	"github.com/redis/go-redis/v9"
)

// Redis is asked through redis_rate. Throttle asks Stint's nodes for CL.THROTTLE. Both refill:
// redis_rate is GCRA, and the limits of CL.THROTTLE are token buckets.
var (
	Redis = Protocol{name: "Redis", most: 1000, plain: true, refills: true, dial: redisCommand{
		prepare: func(c *redis.Client) {
			// A server that has not seen redis_rate's script refuses it in a pipeline. This check
			// brings it there. If it fails, so do all others, and say why.
			_, _ = redis_rate.NewLimiter(c).Allow(context.Background(), "script", redis_rate.PerHour(1))
		},
		add: func(p redis.Pipeliner, key string, count, hits uint32) {
			limit := redis_rate.Limit{Rate: int(count), Burst: int(count), Period: time.Hour}
			redis_rate.NewLimiter(later{p}).AllowN(context.Background(), key, limit, int(hits))
		},
		read: func(answer []any) Reply {
			if len(answer) > 0 && answer[0] != int64(0) {
				return Admitted
			}
			return Denied
		},
	}.dial}
	Throttle = Protocol{name: "CL.THROTTLE", most: 1000, plain: true, refills: true, spends: true, dial: redisCommand{
		prepare: func(*redis.Client) {},
		add: func(p redis.Pipeliner, key string, count, hits uint32) {
			const hour = 3600
			// as many hits at once as come back in an hour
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

// later has redis_rate run its script in a pipeline. redis_rate reads an answer at once, so it gets
// one that nobody looks at: admitted, remaining, retry and reset.
type later struct{ redis.Pipeliner }

func (l later) EvalSha(ctx context.Context, sha string, keys []string, args ...any) *redis.Cmd {
	l.Pipeliner.EvalSha(ctx, sha, keys, args...)
	return redis.NewCmdResult([]any{int64(0), int64(0), "0", "0"}, nil)
}

// A redisCommand asks for a check through go-redis, as a Go program would ask: a command for each
// check, and those of one request in a pipeline. It costs the generator more than HTTP does, so
// look at the server's time per check before its rate.
type redisCommand struct {
	prepare func(c *redis.Client)
	// add adds the command for a check to a pipeline.
	add func(p redis.Pipeliner, key string, count, hits uint32)
	// read reads its answer.
	read func(answer []any) Reply
}

// dial returns links that share a pool, which has a connection for each caller.
func (r redisCommand) dial(_ *Protocol, callers int, addr string) (func() link, func() error, error) {
	c := redis.NewClient(&redis.Options{
		Addr: addr, PoolSize: callers, MinIdleConns: callers, DisableIdentity: true, ReadTimeout: timeout, WriteTimeout: timeout,
	})
	r.prepare(c)
	return func() link { return &redisLink{r, c} }, c.Close, nil
}

type redisLink struct {
	redisCommand
	client *redis.Client
}

func (l *redisLink) ask(f *form, keys []uint32, replies []Reply, _ *Shares) error {
	clear(replies) // Failed
	p := l.client.Pipeline()
	for _, k := range keys {
		t := &f.terms[int(k)%len(f.terms)]
		l.add(p, f.prefix+strconv.Itoa(int(k)), t.Count(), t.Hits)
	}
	commands, err := p.Exec(context.Background())
	if len(commands) != len(keys) {
		return errors.Join(err, errors.New("not an answer for each check"))
	}
	for i, command := range commands {
		if answer, e := command.(*redis.Cmd).Slice(); e == nil { // each command has its own error
			replies[i] = l.read(answer)
		}
	}
	return err
}

func (*redisLink) Close() {} // the others go on
