package peer

import (
	"errors"
	"fmt"
	"net/http"

	"github.com/stint-limiter/stint/transport/internal/msgpack"
	"github.com/stint-limiter/stint/transport/peer/internal/frame"
)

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
	case r.Err != nil, fields != 5, version != queryVersion, kind >= uint64(len(s.queries)), !frame.ValidName(from.Name), from.StartID == 0:
		return nil, errBadQuery
	case target != s.cfg.Self.StartID:
		return nil, ErrRestarted
	case s.queries[kind] == nil:
		return nil, fmt.Errorf("unknown kind of query %d: %q runs an older version", kind, s.cfg.Self.Name)
	}
	return s.queries[kind](from, r.B)
}

// servePolicies answers QueryPolicies.
func (s *Server) servePolicies(_ Member, body []byte) ([]byte, error) {
	if string(body) != policiesQuery {
		return nil, errBadQuery
	}
	return appendPolicies(nil, s.cfg.Decider.Policies()), nil
}
