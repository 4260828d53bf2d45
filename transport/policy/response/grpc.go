package response

import (
	"cmp"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/stint-limiter/stint/transport/policy/pattern"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/sys/grpcstatus"
)

// A policy defines its denial for either HTTP or gRPC. This file derives the variant for the other
// protocol.

// A Protocol is the caller's protocol. The zero Protocol means unknown: the caller gets the denial
// exactly as the policy defines it.
type Protocol struct {
	known    bool
	grpcType string // the content type of a gRPC response; "" for plain HTTP
	accept   string // the Accept header
}

// ProtocolOf detects a request's protocol from its content type. A request without headers supplies
// that in the attribute content-type.
func ProtocolOf(r *request.Request) Protocol {
	if len(r.Descriptor) > 0 {
		return Protocol{} // Envoy's rate limit filter adapts the denial itself
	}
	contentType, _ := r.GivenHeader("Content-Type")
	accept, _ := r.GivenHeader("Accept")
	if r.Header != nil {
		if all := r.Header("Content-Type"); len(all) > 0 {
			contentType = all[0]
		}
		accept = cmp.Or(strings.Join(r.Header("Accept"), ","), accept)
	}
	return Protocol{known: true, grpcType: grpcstatus.MediaType(contentType), accept: accept}
}

// protocolVariants holds one denial for each protocol.
type protocolVariants struct{ http, grpc *Denied }

func (d *Denied) forProtocol(p Protocol) *Denied {
	switch {
	case !p.known || d.protocolVariants.http == nil:
		return d
	case p.grpcType != "":
		return d.protocolVariants.grpc
	}
	return d.protocolVariants.http.preferred(p.accept)
}

func isGRPCHeader(h HeaderTemplate) bool {
	return strings.HasPrefix(pattern.CanonicalHeader(h.Name), "Grpc-")
}

func isContentType(h HeaderTemplate) bool { return pattern.CanonicalHeader(h.Name) == "Content-Type" }

// DeriveVariants derives the denial for each protocol. Sent and SentType must be set.
func (d *Denied) DeriveVariants() {
	d.Body, _ = d.Body.asBody(d.contentType()) // a rule may inherit a body, and give it another type
	d.isNoStore = d.ContentType != grpcType && !d.setsCaching()
	plain, grpc := *d, *d
	if d.replaced != nil && d.ContentType == grpcType {
		plain.Body = d.replaced.Body
		plain.Problem = d.replaced.Problem
		plain.ContentType = d.replaced.ContentType
		plain.Sent = slices.DeleteFunc(slices.Clone(d.Sent), func(h HeaderTemplate) bool {
			return isContentType(h) && grpcstatus.MediaType(h.Value.Text) != ""
		})
		if !slices.ContainsFunc(plain.Sent, isContentType) {
			plain.SentType = plain.ContentType
		}
	}
	if d.Status == statusGRPC && d.replaced != nil {
		plain.Status = d.replaced.Status
	}
	plain.Sent = slices.DeleteFunc(slices.Clone(plain.Sent), isGRPCHeader)
	plain.Body, _ = plain.Body.asBody(plain.contentType())
	plain.isNoStore = !plain.setsCaching()
	plain.deriveAlternatives()
	plain.derivePage()

	grpc.Status = statusGRPC
	grpc.Body = Template{}
	grpc.Problem = false
	grpc.isNoStore = false // no cache stores a gRPC call
	grpc.SentType = ""
	grpc.Sent = slices.DeleteFunc(slices.Clone(d.Sent), isContentType)
	if !hasHeader(grpc.Sent, grpcstatus.Header) {
		grpc.Sent = append(grpc.Sent, HeaderTemplate{Name: "grpc-status", Value: builtinTemplate(grpcstatus.ResourceExhausted)})
	}
	for i, h := range grpc.Sent {
		if len(d.Cors) > 0 && h.Name == "Access-Control-Expose-Headers" {
			grpc.Sent[i].Value = builtinTemplate(h.Value.Text + ", grpc-status, grpc-message, grpc-status-details-bin")
		}
	}
	d.protocolVariants = protocolVariants{&plain, &grpc}
}

// grpcType is the content type of a denial that the policy writes for gRPC.
const grpcType = "application/grpc"

// headerValue returns the value of a header that was already added, or "".
func (a *Answer) headerValue(name string) string {
	from := 0
	for i, to := range a.ends {
		if strings.EqualFold(a.Headers[i].Name, name) {
			return string(a.text[from:to])
		}
		from = to
	}
	return ""
}

// addGRPC adds a message and retry information for a gRPC caller, unless the policy sets them.
func (a *Answer) addGRPC(d *Denied, n *templateValues, message string) {
	if own := a.headerValue(grpcstatus.MessageHeader); own == "" {
		a.addHeader("grpc-message", message)
	} else {
		decoded, _ := url.PathUnescape(own)
		message = cmp.Or(decoded, own)
	}
	pushback := n.of[ValueRetryAfterMs]
	if n.never {
		pushback = -1 // gRPC's way to say "do not retry"
	} else if !d.tellsWait() {
		return // the policy does not disclose the retry delay
	}
	if a.headerValue("Grpc-Retry-Pushback-Ms") == "" {
		a.addHeader("grpc-retry-pushback-ms", strconv.FormatInt(pushback, 10))
	}
	code, err := strconv.Atoi(a.headerValue(grpcstatus.Header))
	if err == nil && !n.never && a.headerValue("Grpc-Status-Details-Bin") == "" {
		a.addHeader("grpc-status-details-bin", grpcstatus.RetryDetails(code, message, time.Duration(pushback)*time.Millisecond))
	}
}
