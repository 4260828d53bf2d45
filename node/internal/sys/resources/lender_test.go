package resources

import (
	"fmt"
	"log/slog"
	"os"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/transport/budget"
)

type fakeTable struct {
	entries, capacity int64
	recall            func(entries int64) bool
}

func (f *fakeTable) SetRecall(recall func(int64) bool) { f.recall = recall }

func (f *fakeTable) Entries() int64      { return f.entries }
func (f *fakeTable) EntryBytes() int64   { return f.entries * 75 }
func (f *fakeTable) SetMaxEntries(n int) { f.capacity = int64(n) }

// A testNode is a Watch with limits of the test's choice.
type testNode struct {
	*Watch
	table *fakeTable
}

// grpcProxy is `stint proxy --grpc`.
var grpcProxy = Config{Open: func(port string) bool { return port != RESP }, MaxBody: 20 << 20}

func newTestNode(c Config, memory, files, entries int64) testNode {
	c.Log = slog.New(slog.DiscardHandler)
	n := testNode{&Watch{cfg: &c, limit: memory, files: files}, &fakeTable{entries: entries}}
	n.replan()
	n.open()
	budget.Listen(nil, n.Shares.Of(API, Connections)) // the pool learns that these are connections
	n.lender.resize(n.table, n.plan.tableBytes, c.MaxEntries)
	n.lender.observe(memory, 0)
	return n
}

// openStreams opens requests to the proxy until one is refused. Each has a connection, and holds
// messages bytes.
func (n testNode) openStreams(messages int64) (streams int64) {
	take := func(name string, units int64) bool { return n.Shares.Of(API, name).Take(units) }
	for take(Connections, 1) && take(Requests, 1) && take(Messages, messages) {
		streams++
	}
	return streams
}

func TestStreamsBorrowFromTheTable(t *testing.T) {
	const keys = 500_000
	n := newTestNode(grpcProxy, 512<<20, 0, keys)
	n.Shares.Of(Checks, Connections).Take(1) // so that these ports lend nothing
	n.Shares.Of(GRPC, Connections).Take(1)
	whole := n.table.capacity
	streams := n.openStreams(0)
	if streams < 3000 || n.table.capacity < keys*3/2 || n.table.capacity >= whole {
		t.Errorf("%d streams and room for %d of %d counters, want 3000 or more, and room for %d", streams, n.table.capacity, whole, keys*3/2)
	}
	for _, name := range []string{Connections, Requests} {
		share := n.Shares.Of(API, name)
		share.Give(share.Stats().Used)
	}
	n.pool.Repay()
	if n.table.capacity != whole {
		t.Errorf("after the streams, there is room for %d counters, want %d again", n.table.capacity, whole)
	}
}

// Denying counters get all the room that the table has without a loan, and the ports owe its memory.
func TestDenyingCountersRecallTheLoan(t *testing.T) {
	n := newTestNode(grpcProxy, 512<<20, 0, 0)
	whole := n.table.capacity
	n.openStreams(0)
	lent, entries := n.lender.lentBytes(), n.table.capacity+100_000
	if n.table.recall(whole+1) || n.lender.Recalled() != 0 {
		t.Fatalf("the table got room for %d counters, want at most the %d that fit without a loan", whole+1, whole)
	}
	if !n.table.recall(entries) {
		t.Fatalf("recall(%d) = false, want room for up to %d", entries, whole)
	}
	n.table.entries = entries
	n.lender.observe(512<<20, 0)
	if got, want := n.lender.Recalled(), onDisk.bytesFor(100_000); n.table.capacity != entries || got < want-1024 || got > want+1024 {
		t.Errorf("room for %d counters and %d bytes recalled, want %d and about %d", n.table.capacity, got, entries, want)
	}
	n.lender.observe(500<<20, 450<<20-n.table.EntryBytes())
	if got := n.lender.Recalled(); got != 50<<20 {
		t.Errorf("50 MiB above the soft limit, %d MiB are recalled, want 50", got>>20)
	}
	if !n.table.recall(whole) || n.lender.Recalled() < lent-1024 {
		t.Errorf("for a table of denying counters, %d of %d bytes are recalled, want all", n.lender.Recalled(), lent)
	}
	n.table.entries = whole
	for _, name := range []string{Connections, Requests} {
		share := n.Shares.Of(API, name)
		share.Give(share.Stats().Used)
	}
	n.pool.Repay()
	if n.table.capacity != whole || n.lender.Recalled() != 0 {
		t.Errorf("after the streams, there is room for %d counters and %d bytes are recalled, want %d and 0", n.table.capacity, n.lender.Recalled(), whole)
	}
}

// With every budget full, the ports and the table fit, and the table has lost no entry.
func TestLoansStayWithinTheLimit(t *testing.T) {
	for memory := int64(128 << 20); memory < 4<<30; memory += memory / 2 {
		for _, percent := range []int64{0, 20, 60, 100} {
			for _, first := range budgetSpecs {
				entries := int64(planFor(memory, 0, everyPort).maxEntries) * percent / 100
				n := newTestNode(*everyPort, memory, 0, entries)
				fillBudget(n.Shares.Of(first.port, first.name))
				taken := int64(programBytes)
				for _, p := range budgetSpecs {
					taken += fillBudget(n.Shares.Of(p.port, p.name)) * p.bytes
				}
				taken += onDisk.bytesFor(n.table.capacity)
				if taken > memory+onDisk.bytesFor(1) || n.table.capacity < entries {
					t.Fatalf("%d MiB, %d entries, %s %s first: %d MiB are taken, with room for %d entries",
						memory>>20, entries, first.port, first.name, taken>>20, n.table.capacity)
				}
			}
		}
	}
}

// fillBudget takes all that a budget can get, and returns its use.
func fillBudget(s *budget.Share) int64 {
	s.Take(max(s.Stats().Max-s.Stats().Used, 0))
	return s.Stats().Used
}

func TestMaxCountersIsNeverLent(t *testing.T) {
	c := grpcProxy
	c.MaxEntries = 1_000_000
	empty, full := newTestNode(c, 512<<20, 0, 0), newTestNode(c, 512<<20, 0, 1_000_000)
	if a, b := empty.openStreams(0), full.openStreams(0); a != b || a < 3000 || empty.table.capacity != 1_000_000 {
		t.Errorf("%d streams beside an empty table with room for %d, and %d beside a full one; want the same 3000 or more, and room for 1000000",
			a, empty.table.capacity, b)
	}
}

func TestNothingIsLentBeyondMeasuredMemory(t *testing.T) {
	n := newTestNode(grpcProxy, 512<<20, 0, 0)
	n.lender.observe(500<<20, 340<<20)
	n.openStreams(0)
	if lent := n.lender.lentBytes(); lent != 10<<20 {
		t.Errorf("with 10 MiB free, %d MiB are lent", lent>>20)
	}
	n.table.entries = 100_000
	n.lender.observe(500<<20, 400<<20)
	if n.table.capacity != n.table.entries {
		t.Errorf("without free memory, the table has room for %d counters, want only its %d", n.table.capacity, n.table.entries)
	}
	if got := n.Refusals(time.Now()); len(got) != 2 || !strings.HasPrefix(got[1].Text, "The counter table is full at 100000 counters") {
		t.Errorf("Refusals() = %+v, want the requests and the full table", got)
	}
}

func TestRefusalsNameTheSetting(t *testing.T) {
	for _, x := range []struct {
		memory, files, entries int64
		want                   string
	}{
		{512 << 20, 1 << 20, 0, "Raise the node's memory limit (resources.limits.memory in the Helm chart), or add a node."},
		{512 << 20, 1 << 20, 2_000_000, "lower --max-counters"},
		{512 << 20, 1024, 0, "Raise the limit on open files (ulimit -n, or LimitNOFILE in systemd), which is 1024."},
		{64 << 30, 1 << 20, 0, "No setting raises it further: add a node."},
	} {
		n := newTestNode(grpcProxy, x.memory, x.files, x.entries)
		if got := n.Refusals(time.Now()); got != nil {
			t.Errorf("before any request, Refusals() = %+v, want none", got)
		}
		start := fmt.Sprintf("The api port has refused 1 request, the last 1m0s ago, because its budget for requests (%d) was full. ", n.openStreams(0))
		at := n.Shares.Of(API, Requests).LastRefusal().At
		got := n.Refusals(at.Add(time.Minute))
		if len(got) != 1 || !strings.HasPrefix(got[0].Text, start) || !strings.Contains(got[0].Text, x.want) {
			t.Errorf("%d MiB, %d files, %d entries: Refusals() = %+v, want a recent one with %q and %q", x.memory>>20, x.files, x.entries, got, start, x.want)
		}
		if got := n.Refusals(at.Add(time.Hour)); len(got) != 1 || !got[0].LastAt.Equal(at) {
			t.Errorf("an hour later, Refusals() = %+v, want one at %v", got, at)
		}
	}
}

// The manual's table from memory to capacity has what the budgets allow.
func TestCapacityIsDocumented(t *testing.T) {
	const backendWindow, http2Window = 128 << 10, 256 << 10 // as in package proxy
	proxy := Config{Open: func(port string) bool { return port != RESP && port != GRPC }, MaxBody: grpcProxy.MaxBody}
	withTLS := proxy
	withTLS.TLS = true
	table := "| memory limit | counters | open requests | with TLS | with an HTTP/2 backend | gRPC streams | open requests beside a full table " +
		"| streams of `ext_proc` |\n|---|---|---|---|---|---|---|---|\n"
	for _, mib := range []int64{256, 512, 1024, 2048, 4096} {
		counters := int64(planFor(mib<<20, 0, &proxy).maxEntries)
		streams := func(c Config, entries, messages int64) string {
			return roundedDown(newTestNode(c, mib<<20, 0, entries).openStreams(messages))
		}
		table += fmt.Sprintf("| %d MiB | %s | %s | %s | %s | %s | %s | %s |\n", mib, roundedDown(counters), streams(proxy, 0, 0), streams(withTLS, 0, 0),
			streams(proxy, 0, backendWindow), streams(proxy, 0, backendWindow+http2Window), streams(proxy, counters, 0),
			roundedDown(extProcStreams(mib<<20)))
	}
	checkTable(t, "docs/guides/sizing.md", "capacity", table)
}

// extProcStreams returns how many streams `stint serve --grpc` can hold, as package extproc counts them.
func extProcStreams(memory int64) (streams int64) {
	const reservedCalls, callsPerStream = 64, 2
	serve := Config{Open: func(port string) bool { return port != RESP && port != API }, MaxBody: grpcProxy.MaxBody}
	shares := newTestNode(serve, memory, 0, 0).Shares
	shares.Of(Checks, Connections).Take(1) // so that it lends nothing
	for calls := shares.Of(GRPC, Requests); calls.Has(reservedCalls+callsPerStream) && calls.Take(callsPerStream); {
		streams++
	}
	return streams
}

// roundedDown returns two significant digits of n, with commas.
func roundedDown(n int64) string {
	text := fmt.Sprint(n)
	text = text[:2] + strings.Repeat("0", len(text)-2)
	for i := len(text) - 3; i > 0; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}

// checkTable compares a table of the manual. With STINT_REFERENCE=write it writes it (make reference).
func checkTable(t *testing.T, file, name, table string) {
	t.Helper()
	const end = "<!-- end -->"
	path := "../../../../" + file
	mark := "<!-- made by make reference: " + name + " -->\n"
	page, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	before, rest, _ := strings.Cut(string(page), mark)
	_, after, found := strings.Cut(rest, end)
	if !found {
		t.Fatalf("%s has no place for the table of %s", path, name)
	}
	switch want := before + mark + "\n" + table + "\n" + end + after; {
	case want == string(page):
	case os.Getenv("STINT_REFERENCE") == "write":
		if err := os.WriteFile(path, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	default:
		t.Errorf("%s has another table of %s: run make reference", path, name)
	}
}

// A few live objects keep their whole spans resident, as after a flood of short connections.
func TestLiveBytesIncludeTheGapsBetweenObjects(t *testing.T) {
	const total, size, perSpan = 64 << 20, 1 << 10, 8
	runtime.GC()
	before := liveBytes()
	objects := make([][]byte, total/size)
	for i := range objects {
		objects[i] = make([]byte, size)
	}
	for i := range objects {
		if i%perSpan != 0 {
			objects[i] = nil
		}
	}
	runtime.GC()
	if grown := liveBytes() - before; grown < total/2 {
		t.Errorf("an eighth of %d MiB is still in use, and counts as %d MiB; want nearly all", total>>20, grown>>20)
	}
	runtime.KeepAlive(objects)
}
