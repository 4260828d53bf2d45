package peer

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/stint-limiter/stint/transport/internal/msgpack"
	"github.com/stint-limiter/stint/transport/internal/socket"
)

// A query is a small question from one node to another, with one answer. It is for what operators
// ask and for what happens at most about once a second, not for checks. A pipe sends one query at a
// time, each over a new connection.
//
// The body of a request is a MessagePack array [version, kind, sender's name, sender's start ID,
// receiver's start ID], and then the question. The body of the response is an array [version,
// verdict, text], and then the answer if the verdict is good.
//
// To add a query: give it a kind, raise the version of the wire (version.go), write its question
// and its answer, and register what answers it with Server.HandleQuery.

// A QueryKind says what a query asks for.
type QueryKind uint8

// The kinds of queries. A number is never used again for another kind. Kind 1 was a handshake that
// no release sent.
const (
	QueryPolicies QueryKind = 2
	QuerySteering QueryKind = 3 // JSON; see node/internal/operator/overrides
	QueryUsage    QueryKind = 4 // JSON; see node/internal/operator/usage
	QueryTrial    QueryKind = 5 // whether a member can run policies that an operator wants to push
	QueryHistory  QueryKind = 6 // usage by minute, hour and day
	QueryNotices  QueryKind = 7 // notices that the member is to deliver
	QueryReserved QueryKind = 8 // how many hits of some lines are reserved; JSON, see node/reserved.go
)

const (
	queryVersion = 1

	verdictOK        = 0
	verdictRefused   = 1 // the text says why
	verdictRestarted = 2 // the question was for an earlier start of the receiver

	maxText = 1024 // bytes of the text of a refusal
	// maxLargeQueries bounds the queries above smallBody that are answered at the same time. In
	// memory one may take twenty times as much as on the wire.
	maxLargeQueries = 4

	// queryTimeout bounds each query, also where the context has a later deadline.
	queryTimeout = 2 * time.Second
)

// ErrRefused is wrapped by the errors of queries and mail that the other member received and
// refused. The message has its reason.
var ErrRefused = errors.New("member refused")

// errBadQuery is returned by a handler that cannot read the question: the server answers 400 and
// closes the connection.
var errBadQuery = errors.New("peer: malformed query")

// A queryHandler answers the queries of one kind.
type queryHandler func(from Member, body []byte) (response []byte, err error)

// HandleQuery registers the function that answers queries of one kind. It must be called before
// Serve. Many goroutines call the function at once. The question is good until the function
// returns. The sender gets the text of an error, wrapped in ErrRefused.
func (s *Server) HandleQuery(kind QueryKind, handler func(from Member, body []byte) ([]byte, error)) {
	if s.queries[kind] != nil {
		panic(fmt.Sprintf("peer: the handler of queries of kind %d is registered twice", kind))
	}
	s.queries[kind] = handler
}

// Query sends a question to the member and returns its answer. It waits until ctx ends, and at most
// two seconds. An open circuit does not stop a query: a member whose batches hang may still answer
// it. The error wraps ErrRestarted if the member has another start ID than the pipe, and ErrRefused
// if the member does not know the kind or its handler returned an error.
func (c *Client) Query(ctx context.Context, kind QueryKind, body []byte) ([]byte, error) {
	response, err := c.query(ctx, kind, body, false)
	if err != nil {
		return nil, fmt.Errorf("query of kind %d to %q at %s: %w", kind, c.cfg.Peer.Name, c.cfg.Addr, err)
	}
	return response, nil
}

func (c *Client) query(ctx context.Context, kind QueryKind, body []byte, measuresRTT bool) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	defer context.AfterFunc(c.ctx, cancel)()

	auth := c.cfg.Auth
	request := BeginRequest(QueryPath, auth)
	at := len(request)
	request = msgpack.AppendArray(request, 5)
	request = msgpack.AppendUint(request, queryVersion)
	request = msgpack.AppendUint(request, uint64(kind))
	request = msgpack.AppendString(request, c.cfg.Self.Name)
	request = msgpack.AppendUint(request, c.cfg.Self.StartID)
	request = msgpack.AppendUint(request, c.cfg.Peer.StartID)
	request = append(request, body...)
	if n := len(request) - at + Overhead; n > MaxQuery {
		return nil, fmt.Errorf("query of %d bytes exceeds the maximum of %d", n, MaxQuery)
	}
	request, nonce := EndMessage(request, at, auth, QueryRequest, nil)

	select {
	case c.querySlot <- struct{}{}:
		defer func() { <-c.querySlot }()
	case <-ctx.Done():
		return nil, c.queryError(ctx, ctx.Err())
	}
	conn := new(connSlot)
	c.queryConn.Store(conn)
	defer conn.drop()
	defer context.AfterFunc(ctx, conn.interrupt)()
	until, _ := ctx.Deadline()
	a, _ := conn.exchange(ctx, c, request, MaxQuery, until)
	if a.err != nil {
		return nil, c.queryError(ctx, a.err)
	}
	payload, _, ok := auth.Open(QueryRequest.Response(), nonce, a.body)
	if !ok {
		return nil, errors.New("response failed authentication: the cluster secrets differ, or another program is listening on that port")
	}
	response, err := c.readQueryResponse(payload)
	if err != nil {
		return nil, err
	}
	if measuresRTT {
		c.rtt.add(a.took, c.now())
	} else {
		c.recordResponse(c.now())
	}
	return response, nil
}

// MeasureRoundTrip updates RoundTrip with a query. Batches and mail do so too, but only a query
// waits long enough for a member that is farther away than their timeouts allow. It does not count
// for LastHeard, because such a member cannot decide checks.
func (c *Client) MeasureRoundTrip(ctx context.Context) error {
	_, err := c.query(ctx, QueryPolicies, []byte(policiesQuery), true)
	return err
}

// queryError says why a query failed: the pipe was closed, the context ended, or else err.
func (c *Client) queryError(ctx context.Context, err error) error {
	switch {
	case c.ctx.Err() != nil:
		return ErrClosed
	case ctx.Err() != nil:
		return ctx.Err()
	case socket.IsTimeout(err): // the connection has the deadline of the context, and may notice it first
		return context.DeadlineExceeded
	}
	return err
}

// readQueryResponse reads a response and returns the answer in it.
func (c *Client) readQueryResponse(body []byte) ([]byte, error) {
	r := msgpack.Reader{B: body}
	fields := r.Array()
	version := r.Uint()
	verdict := r.Uint()
	text := r.Text()
	switch {
	case r.Err != nil:
		return nil, fmt.Errorf("read response: %w", r.Err)
	case version != queryVersion, fields != 3:
		return nil, fmt.Errorf("response has version %d and %d fields; want version %d and 3 fields", version, fields, queryVersion)
	case verdict == verdictOK:
		return r.B, nil
	case verdict == verdictRestarted:
		c.end(ErrRestarted)
		return nil, ErrRestarted
	}
	return nil, fmt.Errorf("%w: %s", ErrRefused, text)
}

// serveQuery has the handler of its kind answer a query.
func (s *Server) serveQuery(x *scratch, payload []byte) (status int) {
	if len(payload) > smallBody {
		s.largeQueries <- struct{}{}
		defer func() { <-s.largeQueries }()
	}
	response, err := s.dispatchQuery(payload)
	if errors.Is(err, errBadQuery) {
		return http.StatusBadRequest
	}
	verdict, text := uint64(verdictOK), ""
	if err != nil {
		verdict, text = verdictRefused, err.Error()
		if errors.Is(err, ErrRestarted) {
			verdict = verdictRestarted
		}
	}
	x.out = msgpack.AppendArray(x.out, 3)
	x.out = msgpack.AppendUint(x.out, queryVersion)
	x.out = msgpack.AppendUint(x.out, verdict)
	x.out = msgpack.AppendString(x.out, text[:min(len(text), maxText)])
	x.out = append(x.out, response...)
	return http.StatusOK
}

// dispatchQuery reads a query and asks its handler.
func (s *Server) dispatchQuery(payload []byte) ([]byte, error) {
	r := msgpack.Reader{B: payload}
	fields := r.Array()
	version := r.Uint()
	kind := r.Uint()
	from := Member{string(r.Text()), r.Uint()}
	target := r.Uint()
	switch {
	case r.Err != nil, fields != 5, version != queryVersion, kind >= uint64(len(s.queries)), !ValidName(from.Name), from.StartID == 0:
		return nil, errBadQuery
	case target != s.cfg.Self.StartID:
		return nil, ErrRestarted
	case s.queries[kind] == nil:
		return nil, fmt.Errorf("unknown kind of query %d: %q runs an older version", kind, s.cfg.Self.Name)
	}
	return s.queries[kind](from, r.B)
}
