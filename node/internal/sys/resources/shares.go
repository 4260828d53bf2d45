package resources

import (
	"log/slog"

	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/budget"
	"github.com/stint-limiter/stint/transport/grpcserver"
)

// What the ports and their shares are called in metrics, in the log and in docs/operating.md.
const (
	Checks, Peers, Gossip, Admin, GRPC, RESP, API = "checks", "peers", "gossip", "admin", "grpc", "resp", "api"

	Connections, Requests, Messages = "connections", "requests", "messages"
)

// A portion is one row of the budget: what one port may use of one thing.
type portion struct {
	port, name  string
	least, most int64 // the port gets the least of it anyway, and more where there is memory and files
	// what one connection or request takes if its client wants to harm; 1: the portion itself is in
	// bytes
	bytes int64
	files int64 // what it takes of ulimit -n
}

// portions are the rows of the table in docs/operating.md. Messages are the bodies that are still
// arriving, and answers that are not read yet.
var portions = []portion{
	{Checks, Connections, 1000, 8192, 32 << 10, 1},
	{Checks, Messages, 20 << 20, 64 << 20, 1, 0},
	{Peers, Connections, 256, 1024, 24 << 10, 1},
	{Peers, Messages, 24 << 20, 64 << 20, 1, 0},
	{Gossip, Connections, 32, 64, 192 << 10, 1},
	{Gossip, Messages, 4 << 20, 16 << 20, 1, 0},
	{Admin, Connections, 128, 256, 24 << 10, 1},
	{Admin, Requests, 16, 64, 256 << 10, 0},
	{Admin, Messages, 7 << 20, 32 << 20, 1, 0},
	{GRPC, Connections, 64, 8192, 32 << 10, 1},
	{GRPC, Requests, 256, 8192, 20 << 10, 0},
	{GRPC, Messages, 8 << 20, 64 << 20, 1, 0},
	{RESP, Connections, 128, 8192, 32 << 10, 1},
	{API, Connections, 256, 32768, 28 << 10, 1},
	{API, Requests, 128, 16384, 64 << 10, 1}, // its file is a connection to a backend
	{API, Messages, 20 << 20, 256 << 20, 1, 0},
}

const (
	// programBytes is what a node needs beside its ports and lines: the program, and what gathers
	// between two runs of the garbage collector.
	programBytes = 56 << 20
	// Of the rest the ports get their least, but no more than mostForPorts of it, or usualForPorts
	// if that is more. Both are in percent.
	mostForPorts, usualForPorts = 80, 33
	// leastBytes is what a node needs to work at all. With less it runs at the operator's own risk.
	leastBytes = 78 << 20
	// memberConnections is how many connections a member has to this node at most: for checks, for
	// relays, and for two lanes of mail. The port for other nodes gets at least so many for each
	// member.
	memberConnections = 4
	// memberStep is by how many members the shares follow a cluster that grows. They do not shrink
	// with it.
	memberStep = 64
	// statePart is how much of what the ports leave may go to policies, overrides and blocks, in
	// percent. The lines lose only what these really take.
	statePart = 60
	// mostState is enough for the stated limits of all of them together.
	mostState = 1 << 30
	// keptFiles is how many files the node keeps for itself: snapshots, policies, and connections
	// to other nodes.
	keptFiles = 128
)

// A plan says how much each portion has, and how many lines there may be.
type plan struct {
	portions map[[2]string]int64 // by port and name
	lines    int
	state    int64 // the most bytes for policies, overrides and blocks
}

// planFor shares out so many bytes and files between the open ports of a node. 0 is no known limit.
func planFor(memory, files int64, c *Config) plan {
	var rows []portion
	var least int64
	for _, p := range portions {
		if p.port == Peers && p.name == Connections {
			p.least = max(p.least, int64(memberConnections*c.members))
			p.most = max(p.most, p.least)
		}
		if p.name == Messages { // the longest body that policies read has room
			switch p.port {
			case Checks, API:
				p.least = max(p.least, c.MaxBody+1)
			case GRPC: // it is there twice while it is read, so a small node takes shorter ones only
				longest := grpcserver.MessageMemory(c.MaxBody + transport.MaxRequest)
				p.least, p.most = max(p.least, min(longest, memory/32)), max(p.most, longest)
			}
			p.most = max(p.most, p.least)
		}
		if c.Open(p.port) {
			rows = append(rows, p)
			least += p.least * p.bytes
		}
	}
	rest := max(memory-programBytes, 0)
	byMemory := divide(memory, max(rest/100*usualForPorts, min(least, rest/100*mostForPorts)), rows, func(p portion) int64 { return p.bytes })
	byFiles := divide(files, max(files-keptFiles, files/2), rows, func(p portion) int64 { return p.files })
	out := plan{portions: map[[2]string]int64{}}
	for i, p := range rows {
		n := min(byMemory[i], byFiles[i])
		out.portions[[2]string{p.port, p.name}] = n
		rest -= n * p.bytes
	}
	out.lines, out.state = table.DefaultMaxEntries, mostState
	if memory > 0 {
		out.state = min(rest/100*statePart, mostState)
		rest -= c.state + int64(c.ExtraUsageKeys)*usageKeyBytes
		out.lines = int(min(max(rest/100*linesPart/lineBytes, leastLines), table.DefaultMaxEntries))
	}
	return out
}

// divide shares out what there is of memory or files. cost says what one of a portion takes. Each
// portion gets its least, and all get the same part of what they want beyond. If there is not even
// enough for the least, all get the same part of that.
func divide(limit, have int64, rows []portion, cost func(portion) int64) []int64 {
	var least, most float64
	for _, p := range rows {
		least += float64(p.least * cost(p))
		most += float64(p.most * cost(p))
	}
	out := make([]int64, len(rows))
	for i, p := range rows {
		switch h := float64(have); {
		case limit == 0 || cost(p) == 0 || h >= most:
			out[i] = p.most
		case h >= least:
			out[i] = p.least + int64(float64(p.most-p.least)*(h-least)/(most-least))
		default:
			out[i] = max(int64(float64(p.least)*h/least), 1)
		}
	}
	return out
}

// Shares are the portions of a node while it runs.
type Shares map[[2]string]*budget.Share

func newShares(p plan, log *slog.Logger) Shares {
	out := Shares{}
	for of, most := range p.portions {
		out[of] = budget.NewShare(of[0], of[1], most, log)
	}
	return out
}

// Of returns a port's share, or nil if the port is closed.
func (s Shares) Of(port, name string) *budget.Share { return s[[2]string{port, name}] }

// follow gives the shares what another plan says.
func (s Shares) follow(p plan) {
	for of, most := range p.portions {
		s[of].Resize(most)
	}
}

// Stats returns how the shares are used, in the order of the table.
func (s Shares) Stats() (all []budget.Stats) {
	for _, p := range portions {
		if share := s.Of(p.port, p.name); share != nil {
			all = append(all, share.Stats())
		}
	}
	return all
}
