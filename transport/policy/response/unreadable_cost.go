package response

import (
	"net/http"
	"strings"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy/pattern"
	"github.com/stint-limiter/stint/transport/sys/grpcstatus"
)

// renderUnreadableCost renders a refusal by transport.UnreadableCost. The policy's denial would say that a limit
// is spent, and invite a retry. So only its CORS headers are sent, which let a browser read the error.
func (a *Answer) renderUnreadableCost(d *Decided, denied *Denied, n *templateValues, detail string) {
	isGRPC := d.Protocol.grpcType != ""
	for i := range denied.Sent {
		h := &denied.Sent[i]
		name := pattern.CanonicalHeader(h.Name)
		if strings.HasPrefix(name, "Access-Control-") || name == "Vary" {
			a.addTemplateHeader(h, n)
		}
	}
	a.allowOrigin(denied, d.Origin)
	a.addHeader("Cache-Control", "no-store")
	if isGRPC {
		a.Status = statusGRPC
		a.addHeader("grpc-status", grpcstatus.InvalidArgument)
		a.addHeader("grpc-message", "the cost of the call cannot be read")
		a.finish(d.Protocol.grpcType)
		return
	}
	a.Status = http.StatusBadRequest
	problem := transport.Problem{Status: a.Status, Detail: detail, Check: -1}
	a.body = problem.AppendJSON(a.body)
	a.finish(transport.ProblemType)
}
