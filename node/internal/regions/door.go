package regions

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/stint-limiter/stint/node/internal/cluster/peer"
	"github.com/stint-limiter/stint/node/internal/cluster/peer/peerjson"
	"github.com/stint-limiter/stint/node/internal/regions/charges"
	"github.com/stint-limiter/stint/node/internal/state/replica"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/server/httpcall"
)

// Path is the route of the check port below which other regions call. Only a node with --regions has it.
const Path = "/v1/region"

// The routes below Path. All take POST. A later release may add routes and JSON fields.
const (
	chargesRoute   = "/charges" // a charges.Block → blockResponse
	recordsRoute   = "/records" // replica.Request → replica.Response
	preflightRoute = "/trial"   // preflight → preflightResponse
	profileRoute   = "/profile" // profileRequest → profile
	pollRoute      = "/poll"    // poll → pollResult
	totalsRoute    = "/totals"  // totalsRequest → totalsResponse
	membersRoute   = "/members" // nothing → historyservice.Members
	usageRoute     = "/usage"   // ?node=NAME, and a query of package usagehistory → its response
)

// regionsHeader has the sender's region, the region that it means to reach, the fingerprint of its
// hash key, and its run.
const regionsHeader = "Stint-Regions"

// unknownRoute starts the refusal of a route that a later release has added.
const unknownRoute = "this release does not know the message"

type blockResponse struct {
	charges.Result
	// Records is the checksum of the receiver's table of records.
	Records uint64 `json:"records"`
	// NamesByHash is false while a member of the receiver's region runs release 0.12.0. See node.Node.UsesFormerNames.
	NamesByHash bool `json:"names_by_hash,omitempty"`
}

// Handle responds to another region. The port's guard has verified its token.
func (s *Service) Handle(ctx *fasthttp.RequestCtx) {
	from, no := s.identify(ctx)
	if no != nil {
		httpcall.Refuse(ctx, no)
		return
	}
	var response []byte
	var err error
	switch route, message := strings.TrimPrefix(string(ctx.Path()), Path), ctx.PostBody(); route {
	case chargesRoute:
		response, err = s.handleBlock(from, message)
	case recordsRoute:
		response, err = handleJSON(message, func(q *replica.Request) (replica.Response, error) {
			return s.config.Manager.HandleRegionRequest(from.Name, q)
		})
	case preflightRoute:
		response, err = handleJSON(message, s.handlePreflight)
	case profileRoute:
		response, err = handleJSON(message, func(q *profileRequest) (profile, error) { return s.profileFor(from.Name, q) })
	case pollRoute:
		response, err = handleJSON(message, func(q *poll) (pollResult, error) { return s.pollRegion(s.running, *q), nil })
	case totalsRoute:
		response, err = handleJSON(message, func(q *totalsRequest) (totalsResponse, error) { return s.compareInRegion(from, q) })
	case membersRoute:
		response, err = json.Marshal(s.history.Members())
	case usageRoute:
		response, err = s.history.Relay(context.Background(), string(ctx.QueryArgs().Peek("node")), message)
	default:
		err = fmt.Errorf(unknownRoute+" %.40q: upgrade this region", route)
	}
	if err != nil {
		httpcall.Refuse(ctx, problem(fasthttp.StatusBadRequest, "%v", err))
		return
	}
	ctx.SetBody(response)
}

// identify returns the link to the region that has sent a request, if both can work together.
func (s *Service) identify(ctx *fasthttp.RequestCtx) (*link, *transport.Problem) {
	words := strings.Fields(string(ctx.Request.Header.Peek(regionsHeader)))
	if !ctx.IsPost() || len(words) < 4 {
		return nil, problem(fasthttp.StatusBadRequest, "this route is for the nodes of other regions")
	}
	from, to, fingerprint := s.link(words[0]), words[1], words[2]
	switch self := s.config.Region; {
	case to != self:
		return nil, problem(fasthttp.StatusForbidden, "this is region %s, not %.64s: correct the URL in --regions", self, to)
	case from == nil:
		return nil, problem(fasthttp.StatusForbidden, "region %.64s is not in the --regions of %s", words[0], self)
	case s.isMember(words[3]):
		return nil, problem(fasthttp.StatusConflict, "the sender is itself a member of region %s: correct its --region", self)
	case !s.hasStarted():
		return nil, problem(fasthttp.StatusServiceUnavailable, "the node is starting")
	case fingerprint != s.fingerprint():
		return nil, problem(fasthttp.StatusConflict,
			"regions %s and %s have different hash keys: start the newer one with the --hash-key-file of the other, or with its secret", from.Name, self)
	}
	return from, nil
}

func (s *Service) handleBlock(from *link, message []byte) ([]byte, error) {
	block, err := charges.Decode(message)
	if err != nil {
		return nil, err
	}
	response := blockResponse{Records: s.config.Manager.State().Checksum(), NamesByHash: !s.config.Node.HasOlderMember()}
	if len(block.Charges) > 0 {
		response.Result = charges.Apply(s.config.Node, block, from.now(), time.Now().Add(applyTimeout))
		from.traffic.countReceived(&response.Result)
		from.traffic.unreadable.Add(uint64(block.Unreadable))
	}
	return json.Marshal(response)
}

func handleJSON[Q, A any](message []byte, handle func(*Q) (A, error)) ([]byte, error) {
	return peerjson.Handler(peerjson.MaxValues, func(_ peer.Member, q *Q) (A, error) { return handle(q) })(peer.Member{}, message)
}

func problem(status int, format string, args ...any) *transport.Problem {
	return &transport.Problem{Status: status, Detail: fmt.Sprintf(format, args...), Check: -1}
}
