package main

import (
	"context"
	"flag"
	"fmt"
	"path/filepath"
	"strconv"

	"github.com/stint-limiter/stint/bench/demo"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/bench/try"
)

func clusterCommand(ctx context.Context, f *flag.FlagSet, args []string) {
	port := f.Int("port", 0, "`port` of the first node; each further node adds 10 (0: any free ports)")
	stint := stintFlag(f)
	policy := f.String("policy", "", "a policy `file` for all nodes")
	processors := f.Int("processors", 0, "GOMAXPROCS of each node (0: all cores)")
	nodes := 3
	if len(args) > 0 {
		if n, err := strconv.Atoi(args[0]); err == nil {
			nodes, args = n, args[1:]
		}
	}
	parse(f, args, 0)
	usageErrorIf(*processors < 0, "--processors %d: at least 0", *processors)
	g, binary := setUp(ctx, *stint)
	defer try.Finally(g.Close)
	config := proc.ClusterConfig{Binary: binary, Nodes: nodes, Port: *port, Env: maxProcsEnv(*processors)}
	if *policy != "" {
		config.Args = []string{"--policy", try.Get(filepath.Abs(*policy))}
	}
	cl := try.Get(g.StartCluster(ctx, config))
	fmt.Printf("%d nodes, logs in %s\n", nodes, g.Dir)
	for _, n := range cl.Nodes {
		fmt.Printf("  %s  pid %d  checks %s  admin http://%s\n", n.Name, n.PID(), n.Checks(), n.Admin())
	}
	fmt.Printf("Try a check:\n  curl http://%s/v1/check -d "+
		"'{\"checks\":[{\"key\":\"account:42\",\"limits\":[\"5/1m\"]}]}'\nPress Ctrl-C to stop the nodes.\n",
		cl.Nodes[0].Checks())
	try.To(cl.Keep(ctx))
}

// demoCommand is what `make run` does.
func demoCommand(ctx context.Context, f *flag.FlagSet, args []string) {
	options := demo.Flags(f)
	parse(f, args, 0)
	demo.Show(ctx, options)
}
