// Command node runs one gubernator node with a static list of peers:
//
//	node GRPC HTTP PEER,PEER,…
//
// Each address is HOST:PORT. bench starts three of these nodes. gubernator's own command finds peers
// only through service discovery, which a test does not have.
package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"strings"

	"github.com/gubernator-io/gubernator/v2"
	"github.com/sirupsen/logrus"
)

func main() {
	if len(os.Args) != 4 {
		fmt.Fprintln(os.Stderr, "usage: node GRPC HTTP PEER,PEER,…")
		os.Exit(2)
	}
	logrus.SetLevel(logrus.WarnLevel)
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	d, err := gubernator.SpawnDaemon(ctx, gubernator.DaemonConfig{
		GRPCListenAddress: os.Args[1], HTTPListenAddress: os.Args[2], AdvertiseAddress: os.Args[1], PeerDiscoveryType: "none",
	})
	if err != nil {
		fmt.Fprintln(os.Stderr, "start gubernator:", err)
		os.Exit(1)
	}
	var peers []gubernator.PeerInfo
	for addr := range strings.SplitSeq(os.Args[3], ",") {
		peers = append(peers, gubernator.PeerInfo{GRPCAddress: addr})
	}
	d.SetPeers(peers)
	<-ctx.Done()
}
