package peer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/node/internal/cluster/peer/internal/frame"
	"github.com/stint-limiter/stint/node/internal/cluster/peer/internal/httpmsg"
	"github.com/stint-limiter/stint/node/internal/cluster/peer/internal/seal"
	"github.com/stint-limiter/stint/transport"
)

// A wireExchange is one request and its response.
type wireExchange struct {
	name   string
	domain seal.Domain
	packet string // a control packet to send, on the stream with this name
	server func(*ServerConfig)
	run    func(t *testing.T, p *Client)
}

func restartServer(sc *ServerConfig) { sc.Self.StartID++ }
func otherCluster(sc *ServerConfig)  { sc.Cluster.HashKey++ }
func refusePackets(sc *ServerConfig) {
	sc.HandlePacket = func(Member, []byte) error { return errors.New("not today") }
}

var wireExchanges = []wireExchange{
	{name: "batch", domain: seal.BatchRequest, run: sendEveryKindOfCheck},
	{name: "batch-relayed", domain: seal.BatchRequest, run: sendRelayedCheck},
	{name: "batch-restarted", domain: seal.BatchRequest, server: restartServer, run: sendRelayedCheck},
	{name: "batch-other-cluster", domain: seal.BatchRequest, server: otherCluster, run: sendRelayedCheck},
	{name: "control-urgent", domain: seal.ControlRequest, packet: "urgent"},
	{name: "control-bulk", domain: seal.ControlRequest, packet: "bulk"},
	{name: "control-refused", domain: seal.ControlRequest, packet: "urgent", server: refusePackets},
	{name: "query-policies", domain: seal.QueryRequest, run: sendPoliciesQuery},
	{name: "query-refused", domain: seal.QueryRequest, run: func(t *testing.T, p *Client) { p.Query(t.Context(), 200, []byte("body")) }},
}

// In a rolling upgrade, nodes of two releases exchange these messages. testdata/released.txt has
// the bytes that the last release sent and received: name, mode, request and response on each line.
// This build must produce the same bytes. Nonces are random, so sealed messages are compared after
// decryption.
func TestMessagesMatchThePreviousRelease(t *testing.T) {
	file, err := os.ReadFile("testdata/released.txt")
	if err != nil {
		t.Fatal(err)
	}
	// Sequence numbers depend on how many streams this process has created.
	defer streamsCreated.Add(streamsCreated.Load())
	for _, x := range wireExchanges {
		for mode, secret := range map[string]string{"clear": "", "sealed": "secret"} {
			t.Run(x.name+"/"+mode, func(t *testing.T) {
				var got *recording
				synctest.Test(t, func(t *testing.T) { got = x.record(t, secret) })
				var want recording
				_, line, _ := strings.Cut(string(file), x.name+" "+mode+" ")
				if _, err := fmt.Sscanf(line, "%x %x", &want.sent, &want.received); err != nil {
					t.Fatalf("read the recorded exchange: %v", err)
				}
				if secret != "" {
					got.decrypt(t, secret, x.domain)
					want.decrypt(t, secret, x.domain)
				}
				if !bytes.Equal(got.sent, want.sent) {
					t.Errorf("request:\ngot  %x\nwant %x", got.sent, want.sent)
				}
				if !bytes.Equal(got.received, want.received) {
					t.Errorf("response:\ngot  %x\nwant %x", got.received, want.received)
				}
			})
		}
	}
}

// These numbers are sent on the wire, but not all of them occur in the recorded exchanges.
func TestWireNumbersAreStable(t *testing.T) {
	for _, c := range []struct{ name, got, want string }{
		{"statuses", fmt.Sprint(frame.StatusOK, frame.StatusRestarted, frame.StatusSuperseded, frame.StatusStale, frame.StatusDiffers, frame.StatusBusy,
			frame.StatusRefused, frame.StatusAgain), "1 2 3 4 5 6 7 8"},
		{"codes", fmt.Sprint(Decided, Moved, TryAgain, Failed, Unsent), "1 2 3 5 7"},
		{"query verdicts", fmt.Sprint(verdictOK, verdictRefused, verdictRestarted), "0 1 2"},
		{"query kinds", fmt.Sprint(QueryPolicies, QueryOverrides, QueryUsage, QueryPreflight, QueryHistory, QueryEvents,
			QueryReserved), "2 3 4 5 6 7 8"},
	} {
		if c.got != c.want {
			t.Errorf("%s = %s, want %s", c.name, c.got, c.want)
		}
	}
}

// record runs the exchange and returns the bytes that crossed its connection.
func (x wireExchange) record(t *testing.T, secret string) *recording {
	streamsCreated.Store(0)
	conn, sent := new(recording), false
	p := newPair(t, everyResult{newCounters()}, func(pc *ClientConfig, sc *ServerConfig) {
		pc.Auth, sc.Auth = NewAuth([]byte(secret), nil), NewAuth([]byte(secret), nil)
		dial := pc.Dial
		pc.Dial = func(ctx context.Context, addr string) (_ net.Conn, err error) {
			conn.Conn, err = dial(ctx, addr)
			return conn, err
		}
		pc.NextPacket = func(stream ControlStream, dst []byte) []byte {
			if stream.String() != x.packet || sent {
				return dst
			}
			sent = true
			return append(dst, "a packet"...)
		}
		sc.HandlePacket = func(Member, []byte) error { return nil }
		if x.server != nil {
			x.server(sc)
		}
	})
	synctest.Wait() // the streams are idle, so all checks go into one batch
	if x.run != nil {
		x.run(t, p.client)
	}
	p.close()
	return conn
}

func sendPoliciesQuery(t *testing.T, p *Client) { p.QueryPolicies(t.Context()) }

func sendRelayedCheck(_ *testing.T, p *Client) {
	c := GetCall(1)
	defer c.Release()
	check := fill(c, 0, 7, 1, perMinute(7, 2))
	check.Relay = true
	p.Send(check)
	c.Wait()
}

func sendEveryKindOfCheck(t *testing.T, p *Client) {
	tokens := perMinute(9, 10)
	tokens.Limit.Algorithm, tokens.Limit.Burst = bucket.TokenBucket, 20
	shadow := perMinute(9, 5)
	shadow.Shadow, shadow.CountDenied = true, true
	shadow.ID.Entry++
	locking := perMinute(40, 1)
	locking.Limit.Lockout = lockout
	distinct := perMinute(41, 5)
	distinct.Limit.Unit, distinct.Value = bucket.Values, 77
	monthly, err := bucket.Parse("10/month fixed_window time_zone=Europe/Berlin")
	if err != nil {
		t.Fatal(err)
	}
	zoned := perMinute(42, 10)
	zoned.ID.Entry = uint64(bucket.Month) << 28
	zoned.Limit.Window, zoned.Limit.Algorithm = bucket.Month, bucket.FixedWindow
	zoned.Calendar = monthly.CalendarAt(1e15)

	c := GetCall(15)
	defer c.Release()
	fill(c, 0, 7, 1, perMinute(7, 2))
	fill(c, 1, 9, 2, tokens, shadow).AllStates = true
	refund := fill(c, 2, 7, -1, perMinute(7, 2))
	refund.Receipt, refund.ReturnsLease = 55, true
	moved := fill(c, 3, 20, 1, perMinute(20, 1))
	moved.HolderSilent, moved.OnSplit = true, 2
	fill(c, 4, 21, 1, perMinute(21, 1))
	fill(c, 5, 22, 1, perMinute(22, 1))
	fill(c, 6, 23, 1, perMinute(23, 1))
	fill(c, 7, 30, 1, perMinute(30, 100)).LeaseWanted = 60
	fill(c, 8, 31, 0, perMinute(31, 100))
	fill(c, 9, 40, 2, locking)
	fill(c, 10, 41, 1, distinct)
	fill(c, 11, 42, 1, zoned)
	fill(c, 12, 43, 3, perMinute(43, 10)).Job = table.Job{Op: bucket.Reserve, ID: 99}
	fill(c, 13, 44, 1, perMinute(44, 1))
	refundOnce := fill(c, 14, 45, -1, perMinute(45, 2))
	refundOnce.Receipt = 56
	refundOnce.Job = table.Job{Op: bucket.Once, ID: 98}
	for i := range c.Checks {
		c.Checks[i].Epoch = uint64(300 + i)
		p.Send(&c.Checks[i])
	}
	c.Wait()
}

// everyResult is a decider that returns each code and sets each field of an outcome.
type everyResult struct{ *counters }

func (d everyResult) Decide(now bucket.Instant, e *Entry, a *Result) {
	d.counters.Decide(now, e, a)
	if e.LeaseWanted > 0 {
		a.Lease = Lease{Hits: 3, TTL: 50 * time.Millisecond, Receipt: 77}
	}
	switch e.Partition {
	case 20:
		*a = Result{Code: Moved, Holder: "n2", HoldEpoch: 9, Via: transport.ViaHolder}
	case 21:
		*a = Result{Code: TryAgain}
	case 22:
		*a = Result{Code: Failed}
	case 23:
		*a = Result{Code: Unsent}
	case 40:
		a.Outcome.LockedOut, a.Outcome.Retry = true, time.Minute
	case 41:
		a.Outcome.Full, a.Outcome.Reset = true, time.Hour
	case 43:
		a.Outcome.Repeat, a.Outcome.Shadowed = true, 1
	case 44:
		a.Outcome.Settled, a.Outcome.By = true, -1
	}
}

func (d everyResult) Relay(now bucket.Instant, batch []RelayItem) {
	for _, item := range batch {
		d.Decide(now, item.Entry, item.Result)
		item.Holder = "n2"
	}
}

func (everyResult) Policies() Policies {
	return Policies{ActiveFor: time.Hour, List: []PolicyDigest{{"shop", 7}, {"web", 1 << 60}}}
}

// decrypt replaces the body of the request and of the response with its key hint and plaintext.
func (c *recording) decrypt(t *testing.T, secret string, d seal.Domain) {
	t.Helper()
	open := func(message []byte, d seal.Domain, requestNonce []byte) (decrypted, nonce []byte) {
		head, body, _ := bytes.Cut(message, []byte(httpmsg.HeadEnd))
		plaintext, nonce, ok := NewAuth([]byte(secret), nil).Open(d, requestNonce, body)
		if !ok {
			t.Fatalf("cannot decrypt the message %q", head)
		}
		return bytes.Join([][]byte{head, nonce[:seal.HintSize], plaintext}, nil), nonce
	}
	var nonce []byte
	c.sent, nonce = open(c.sent, d, nil)
	c.received, _ = open(c.received, d.Response(), nonce)
}

// A recording is a connection that keeps the bytes that crossed it.
type recording struct {
	net.Conn
	sent, received []byte
}

func (c *recording) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	c.sent = append(c.sent, b[:n]...)
	return n, err
}

func (c *recording) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.received = append(c.received, b[:n]...)
	return n, err
}
