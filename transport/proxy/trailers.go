package proxy

import "net/http"

// net/http keeps the trailers of a request until the response ends, and parses them without asking.
// This file bounds their memory.

const (
	// http1TrailerBytes is the most that net/http accepts over HTTP/1: the size of its read buffer.
	http1TrailerBytes = 4 << 10
	// http2FieldOverhead is what each field counts toward the size of an HTTP/2 header, besides its text.
	http2FieldOverhead = 32
)

// trailerMemoryOf returns how much of Shares.Messages the trailers that a request announces may take.
func trailerMemoryOf(r *http.Request) int64 {
	switch {
	case r.Trailer == nil:
		return 0
	case r.ProtoMajor == 1:
		return http1TrailerBytes + http1TrailerBytes/shortestField*fieldBytes
	}
	return maxHeaderBytes + maxHeaderBytes/http2FieldOverhead*fieldBytes
}

// dropUnannouncedTrailers returns a request whose trailers are freed on arrival if it announces none.
// They are not forwarded. Over HTTP/2, net/http drops them itself. original must be the server's own.
func dropUnannouncedTrailers(original *http.Request) *http.Request {
	if original.ProtoMajor != 1 || original.ContentLength >= 0 || original.Trailer != nil {
		return original
	}
	r := *original // the server inspects the body of its own request
	r.Body = &trailedBody{original.Body, func() { original.Trailer = nil }}
	return &r
}
