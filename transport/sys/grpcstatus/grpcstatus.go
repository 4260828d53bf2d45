// Package grpcstatus reads and writes the HTTP headers in which gRPC reports the result of a call.
package grpcstatus

import (
	"encoding/base64"
	"net/http"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
)

// The canonical names of gRPC's headers.
const (
	Header        = "Grpc-Status"
	MessageHeader = "Grpc-Message"
	DetailsHeader = "Grpc-Status-Details-Bin"
)

// Values of [Header].
const (
	InvalidArgument   = "3"
	ResourceExhausted = "8"
	Internal          = "13"
	Unavailable       = "14"
)

// ClientClosed is the HTTP status for a call that its client has canceled.
const ClientClosed = 499

// MediaType returns the content type for the response to a gRPC or gRPC-Web request with this
// content type, or "" if the request is neither.
func MediaType(contentType string) string {
	if !strings.HasPrefix(contentType, "application/grpc") {
		return ""
	}
	if end := strings.IndexAny(contentType, "+;"); end >= 0 {
		contentType = contentType[:end]
	}
	for _, known := range [...]string{"application/grpc", "application/grpc-web", "application/grpc-web-text"} {
		if contentType == known {
			return known
		}
	}
	return ""
}

// HasTrailers reports whether a response of this content type ends with its status in HTTP trailers.
// gRPC-Web has them in its body.
func HasTrailers(contentType string) bool { return MediaType(contentType) == "application/grpc" }

// httpStatuses has the HTTP status for each code, as google.rpc.Code defines it.
var httpStatuses = [...]int{200, ClientClosed, 500, 400, 504, 404, 409, 403, 429, 400, 409, 400, 501, 500, 503, 500, 401}

// HTTPStatus returns the status by which a response counts, given the values of its [Header]. An
// unknown code counts as UNKNOWN.
func HTTPStatus(status int, codes []string) int {
	if status != http.StatusOK || len(codes) == 0 {
		return status
	}
	code, err := strconv.Atoi(strings.TrimSpace(codes[len(codes)-1]))
	if err != nil || code < 0 || code >= len(httpStatuses) {
		return http.StatusInternalServerError
	}
	return httpStatuses[code]
}

// RetryDetails returns the value of grpc-status-details-bin: a google.rpc.Status with one
// google.rpc.RetryInfo.
func RetryDetails(code int, message string, wait time.Duration) string {
	number := func(b []byte, field protowire.Number, n int64) []byte {
		return protowire.AppendVarint(protowire.AppendTag(b, field, protowire.VarintType), uint64(n))
	}
	nested := func(b []byte, field protowire.Number, value []byte) []byte {
		return protowire.AppendBytes(protowire.AppendTag(b, field, protowire.BytesType), value)
	}
	delay := number(nil, 1, int64(wait/time.Second))
	delay = number(delay, 2, int64(wait%time.Second))
	detail := nested(nil, 1, []byte("type.googleapis.com/google.rpc.RetryInfo"))
	detail = nested(detail, 2, nested(nil, 1, delay))
	status := number(nil, 1, int64(code))
	status = nested(status, 2, []byte(strings.ToValidUTF8(message, "?")))
	status = nested(status, 3, detail)
	return base64.RawStdEncoding.EncodeToString(status)
}
