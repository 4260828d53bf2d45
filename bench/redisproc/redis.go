// Package redisproc starts Redis for the benchmarks. It is apart from package proc so that `make run` need not
// compile the Redis client.
package redisproc

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/bench/try"
)

// ErrNoRedis means that Redis is not installed.
var ErrNoRedis = errors.New("no redis-server on the PATH (Debian: apt install redis-server)")

// A Redis is a deployment of Redis on loopback. Only StartAppendOnly gives it persistence.
type Redis struct {
	Addrs     []string        // of the primaries
	Processes []*proc.Process // including the replicas
}

// A redisServer is one process, with a connection for setting it up.
type redisServer struct {
	*redis.Client
	port int // the cluster bus has the next one
}

func (r *Redis) start(ctx context.Context, g *proc.Group, args ...string) redisServer {
	path, err := exec.LookPath("redis-server")
	if err != nil {
		try.To(ErrNoRedis)
	}
	port := try.Get(proc.FreePort())
	name := "redis-" + strconv.Itoa(port)
	args = append(args, "--port", strconv.Itoa(port), "--bind", "127.0.0.1", "--save", "", "--appendonly", "no",
		"--dbfilename", name+".rdb", "--repl-diskless-sync-delay", "0", "--cluster-config-file", name+".conf")
	if slices.Contains(args, "--cluster-enabled") { // Redis 6 lacks the option
		args = append(args, "--cluster-port", strconv.Itoa(port+1))
	}
	r.Processes = append(r.Processes, try.Get(g.Serve(ctx, proc.Spec{Name: name, Path: path, Args: args}, proc.Loopback(port))))
	return redisServer{redis.NewClient(&redis.Options{Addr: proc.Loopback(port), DisableIdentity: true}), port}
}

// await repeats a command until its reply contains a text.
func (s redisServer) await(ctx context.Context, text string, command ...any) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	try.To(proc.Until(ctx, func() error {
		reply, err := s.Do(ctx, command...).Text()
		if err == nil && !strings.Contains(reply, text) {
			return fmt.Errorf("the Redis on port %d replies to %v without %q: %s", s.port, command, text, reply)
		}
		return err
	}))
}

func (s redisServer) awaitPrimary(ctx context.Context) {
	s.await(ctx, "master_link_status:up", "INFO", "replication")
}

// Start starts one primary, and returns when its replicas follow it.
func Start(ctx context.Context, g *proc.Group, replicas int) (r Redis, err error) {
	defer try.Return(&err)
	primary := r.start(ctx, g)
	defer primary.Close()
	r.Addrs = []string{proc.Loopback(primary.port)}
	for range replicas {
		replica := r.start(ctx, g, "--replicaof", "127.0.0.1", strconv.Itoa(primary.port))
		defer replica.Close()
		replica.awaitPrimary(ctx)
	}
	return r, nil
}

// StartAppendOnly starts one primary with an append-only file in a directory. It syncs once a second, which is the default.
func StartAppendOnly(ctx context.Context, g *proc.Group, dir string) (r Redis, err error) {
	defer try.Return(&err)
	primary := r.start(ctx, g, "--dir", dir)
	defer primary.Close()
	r.Addrs = []string{proc.Loopback(primary.port)}
	try.To(primary.ConfigSet(ctx, "appendonly", "yes").Err())
	primary.await(ctx, "aof_rewrite_in_progress:0", "INFO", "persistence")
	return r, nil
}

// StartCluster starts a Redis Cluster in which each primary has one replica. It needs Redis 7.
func StartCluster(ctx context.Context, g *proc.Group, primaries int) (r Redis, err error) {
	defer try.Return(&err)
	const slots = 16384
	var servers []redisServer
	for i := range 2 * primaries {
		s := r.start(ctx, g, "--cluster-enabled", "yes")
		defer s.Close()
		try.To(s.Do(ctx, "CLUSTER", "SET-CONFIG-EPOCH", i+1).Err())
		if i < primaries {
			try.To(s.ClusterAddSlotsRange(ctx, i*slots/primaries, (i+1)*slots/primaries-1).Err())
			r.Addrs = append(r.Addrs, proc.Loopback(s.port))
		}
		for _, earlier := range servers { // gossip would take many seconds to introduce them
			try.To(s.Do(ctx, "CLUSTER", "MEET", "127.0.0.1", earlier.port, earlier.port+1).Err())
		}
		servers = append(servers, s)
	}
	replicas := servers[primaries:]
	for i, replica := range replicas {
		replica.await(ctx, "OK", "CLUSTER", "REPLICATE", try.Get(servers[i].Do(ctx, "CLUSTER", "MYID").Text()))
	}
	for _, replica := range replicas {
		replica.awaitPrimary(ctx)
	}
	for _, s := range servers {
		s.await(ctx, "cluster_state:ok", "CLUSTER", "INFO")
	}
	return r, nil
}
