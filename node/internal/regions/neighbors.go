package regions

import (
	"context"

	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/node"
	"github.com/stint-limiter/stint/node/internal/cluster/peer"
	"github.com/stint-limiter/stint/node/internal/regions/charges"
	"github.com/stint-limiter/stint/node/internal/state"
	"github.com/stint-limiter/stint/node/internal/state/pushes"
	"github.com/stint-limiter/stint/node/internal/state/replica"
	"github.com/stint-limiter/stint/node/internal/usage/historyservice"
	"github.com/stint-limiter/stint/transport"
)

// This file says what a Service needs from the rest of its node, so that it can be tested without a cluster.

// A Node has the counters and the members of this region. *node.Node implements it.
type Node interface {
	charges.Node
	Name() string
	Clock() *transport.Clock
	Phase() node.Phase
	HashKeyFingerprint() uint64
	SetRegions(table.Regions)
	HasOlderMember() bool
	SetOlderRegion(exists bool)

	Gossip() node.Gossip
	Stats() node.Stats
	Query(ctx context.Context, member string, kind peer.QueryKind, request []byte) ([]byte, error)

	HolderOf(partition int) string
	AppendTotals(to []table.Total, partition int) (_ []table.Total, ok bool)
	CompareTotal(total *table.Total, raises bool) table.Standing
	TakeBack(total *table.Total, other table.Ends) bool
}

// A Manager has the operators' records. *manage.Manager implements it.
type Manager interface {
	State() *state.State
	Write(replica.Value) (state.Receipt, error)
	Synchronized() bool
	LivePeers() []string
	RegionSettingsAt(ctx context.Context, member string) (string, error)

	SyncWithRegion(region string, send func(replica.Request) (replica.Response, error)) (isStuck bool, err error)
	HandleRegionRequest(region string, q *replica.Request) (replica.Response, error)
	TryInRegion(ctx context.Context, t *pushes.Preflight) (rejection string)
}

// A History has the usage of this region. *historyservice.Service implements it.
type History interface {
	SeeRegion(region string, since int64)
	Since(ctx context.Context) (since int64, isKnown bool)
	Members() historyservice.Members
	Relay(ctx context.Context, node string, request []byte) ([]byte, error)
}
