package resources

import (
	"log/slog"

	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/budget"
	"github.com/stint-limiter/stint/transport/server/grpcserver"
)

// The names of the ports and their budgets in metrics, in the log and in the manual.
const (
	Checks = "checks"
	Peers  = "peers"
	Gossip = "gossip"
	Admin  = "admin"
	GRPC   = "grpc"
	RESP   = "resp"
	API    = "api"

	Connections = "connections"
	Requests    = "requests"
	Messages    = "messages"
	Buffers     = "buffers"
	Reserve     = "reserve"
)

// A budgetSpec bounds what one port may use of one resource.
type budgetSpec struct {
	port, name string
	min, max   int64 // the port is guaranteed min, and up to max if memory and files allow
	// worst-case memory of one connection or request; 1 if the budget itself is in bytes
	bytes int64
	files int64 // file descriptors of one connection or request
}

// budgetSpecs are the rows of the manual's table of resource budgets. Messages are request bodies
// that are still arriving, and responses that have not been read yet. Buffers speed up the copying
// of responses, which goes on without them.
var budgetSpecs = []budgetSpec{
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
	{API, Requests, 128, 16384, 32 << 10, 1}, // its file is a connection to a backend
	{API, Reserve, 16, 256, 160 << 10, 1},    // a request and its HTTP/2 response window
	{API, Messages, 21 << 20, 256 << 20, 1, 0},
	{API, Buffers, 1 << 20, 32 << 20, 1, 0},
}

// isPooled reports whether a budget lends and borrows. The other ports keep the cluster together and
// let operators in, so nothing that clients do may shrink them. Nor may it shrink the reserve.
func (p budgetSpec) isPooled() bool {
	return p.port == Checks || p.port == GRPC || p.port == RESP || (p.port == API && p.name != Reserve)
}

const (
	// programBytes is what a node needs apart from its ports and its table: the program, the
	// fixed-size sample of senders, and the garbage between two collections.
	programBytes = 56 << 20
	// Of the rest, the ports get their minimum, capped at maxPortsPercent, or usualPortsPercent if
	// that is more.
	maxPortsPercent, usualPortsPercent = 80, 33
	// minMemoryBytes is what a node needs to work at all. With less it runs at the operator's own risk.
	minMemoryBytes = 78 << 20
	// memberConnections is the maximum number of connections from one member: for checks, for
	// relays, and for two streams of control messages. The peer port gets at least this many per
	// member.
	memberConnections = 4
	// memberStep is the number of members by which the budgets follow a growing cluster. They do
	// not shrink with it.
	memberStep = 64
	// statePercent is how much of what the ports leave may go to policies, overrides and blocks.
	// The table loses only what these actually use.
	statePercent = 60
	// maxStateBytes is enough for the documented limits of all of them together.
	maxStateBytes = 1 << 30
	// reservedFiles is how many file descriptors the node keeps for itself: snapshots, policies,
	// and connections to other nodes.
	reservedFiles = 128
	// keptDivisor is the fraction of its minimum that a port keeps while it has no client.
	keptDivisor = 4
	// maxAPIMessages is what the proxy may borrow for messages: enough for the HTTP/2 windows of all
	// its requests.
	maxAPIMessages = 6 << 30
	// shortMessageBytes is what a connection can hold in a request and a response that are too short to
	// count as messages. The proxy has a budget for requests instead.
	shortMessageBytes = 48 << 10
	// tlsBytes is what TLS adds to a connection that has received records of the largest size.
	tlsBytes = 32 << 10
)

// A plan has the size of each budget, and the capacity of the table.
type plan struct {
	sizes      map[[2]string]int64        // by port and name; a pooled budget can borrow more
	terms      map[[2]string]budget.Terms // of the pooled budgets
	bounds     map[[2]string]bound        // what sets the largest size of each budget
	maxEntries int                        // while the table lends nothing
	tableBytes int64                      // the memory for maxEntries; 0 if memory has no known limit
	state      int64                      // the budget for policies, overrides and blocks, in bytes
}

// planFor divides memory and file descriptors among the open ports of a node. 0 means no known limit.
func planFor(memory, files int64, c *Config) plan {
	var rows []budgetSpec
	var minTotal int64
	for _, p := range budgetSpecs {
		if p.port == Peers && p.name == Connections {
			p.min = max(p.min, int64(memberConnections*c.members))
			p.max = max(p.max, p.min)
		}
		if p.name == Messages { // must fit the longest body that policies read
			switch p.port {
			case Checks:
				p.min = max(p.min, c.MaxBody+1)
			case API: // and what forwarding it takes
				p.min = max(p.min, c.MaxBody+1<<20)
			case GRPC: // it is in memory twice while it is read, so a small node accepts only shorter ones
				longest := grpcserver.MessageMemory(c.MaxBody + transport.MaxRequest)
				p.min, p.max = max(p.min, min(longest, memory/32)), max(p.max, longest)
			}
			p.max = max(p.max, p.min)
		}
		if c.Open(p.port) {
			rows = append(rows, p)
			minTotal += p.min * p.bytes
		}
	}
	rest := max(memory-programBytes-c.TelemetryBytes, 0)
	forPorts := max(rest/100*usualPortsPercent, min(minTotal, rest/100*maxPortsPercent))
	byMemory := divide(memory, forPorts, rows, func(p budgetSpec) int64 { return p.bytes })
	byFiles := divide(files, max(files-reservedFiles, files/2), rows, func(p budgetSpec) int64 { return p.files })
	out := plan{sizes: map[[2]string]int64{}, terms: map[[2]string]budget.Terms{}, bounds: map[[2]string]bound{}}
	for i, p := range rows {
		of, n := [2]string{p.port, p.name}, min(byMemory[i], byFiles[i])
		out.sizes[of] = n
		largest := n
		if p.isPooled() {
			largest = byFiles[i]
			out.terms[of] = p.terms(n, largest, c.TLS)
		}
		out.bounds[of] = p.boundOf(largest, byFiles[i])
		rest -= n * p.bytes
	}
	out.maxEntries, out.state = table.DefaultMaxEntries, maxStateBytes
	if memory > 0 {
		out.state = min(rest/100*statePercent, maxStateBytes)
		rest -= c.state + c.otherFiles + int64(c.ExtraUsageKeys)*usageKeyBytes
		out.tableBytes = max(rest, 1)
		out.maxEntries = c.entryCost().entriesIn(rest)
	}
	return out
}

// terms returns the terms of a pooled budget.
func (p budgetSpec) terms(guaranteed, largest int64, hasTLS bool) budget.Terms {
	t := budget.Terms{UnitBytes: p.bytes, Kept: min(p.min/keptDivisor, guaranteed), Guaranteed: guaranteed, Max: largest}
	t.LoanBytes = p.bytes
	if p.name == Connections && p.port != API {
		t.LoanBytes += shortMessageBytes
	}
	if p.name == Messages && p.port != API {
		t.LoanBytes *= 2 // their servers grow buffers by copying
	}
	if p.name == Connections && hasTLS {
		t.LoanBytes += tlsBytes
	}
	if p.port == API && p.name == Messages {
		t.Max = max(t.Max, maxAPIMessages)
	}
	return t
}

// A bound is what keeps a budget from being larger.
type bound uint8

const (
	memoryBound bound = iota
	filesBound
	designBound // budgetSpec.max
)

// boundOf returns the bound of a budget that has this size, where file descriptors allow filesAllow.
func (p budgetSpec) boundOf(size, filesAllow int64) bound {
	switch size {
	case p.max:
		return designBound
	case filesAllow:
		return filesBound
	}
	return memoryBound
}

// divide distributes memory or file descriptors. cost returns what one unit of a budget takes. Each
// budget gets its minimum, and all get the same fraction of the way to their maximum. If there is
// not even enough for the minimums, all get the same fraction of those.
func divide(limit, have int64, rows []budgetSpec, cost func(budgetSpec) int64) []int64 {
	var minTotal, maxTotal float64
	for _, p := range rows {
		minTotal += float64(p.min * cost(p))
		maxTotal += float64(p.max * cost(p))
	}
	out := make([]int64, len(rows))
	for i, p := range rows {
		switch h := float64(have); {
		case limit == 0 || cost(p) == 0 || h >= maxTotal:
			out[i] = p.max
		case h >= minTotal:
			out[i] = p.min + int64(float64(p.max-p.min)*(h-minTotal)/(maxTotal-minTotal))
		default:
			out[i] = max(int64(float64(p.min)*h/minTotal), 1)
		}
	}
	return out
}

// Shares are the budgets of a running node, by port and name.
type Shares map[[2]string]*budget.Share

func newShares(p plan, pool *budget.Pool, log *slog.Logger) Shares {
	out := Shares{}
	for of, maxSize := range p.sizes {
		if terms, isPooled := p.terms[of]; isPooled {
			out[of] = pool.NewShare(of[0], of[1], terms, log)
		} else {
			out[of] = budget.NewShare(of[0], of[1], maxSize, log)
		}
	}
	return out
}

// Of returns a port's budget, or nil if the port is closed.
func (s Shares) Of(port, name string) *budget.Share { return s[[2]string{port, name}] }

// resize applies a new plan.
func (s Shares) resize(p plan, pool *budget.Pool) {
	for of, maxSize := range p.sizes {
		if terms, isPooled := p.terms[of]; isPooled {
			pool.SetTerms(s[of], terms)
		} else {
			s[of].Resize(maxSize)
		}
	}
}

// Stats returns the usage of the budgets, in the order of budgetSpecs.
func (s Shares) Stats() (all []budget.Stats) {
	for _, p := range budgetSpecs {
		if share := s.Of(p.port, p.name); share != nil {
			all = append(all, share.Stats())
		}
	}
	return all
}
