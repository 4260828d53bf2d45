//go:build e2e

package kit

import (
	"context"
	"encoding/hex"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync"
	"testing"
	"time"

	export "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	common "go.opentelemetry.io/proto/otlp/common/v1"
	trace "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
)

// A Collector is an OTLP receiver that keeps all spans. It ends with the test.
type Collector struct {
	export.UnimplementedTraceServiceServer

	t        *testing.T
	mu       sync.Mutex
	received []byte
	spans    []Span
}

// A Span is a received span. Attributes includes those of its resource.
type Span struct {
	ID                      string
	IsServer                bool
	Duration                time.Duration
	Name, TraceID, ParentID string
	Failed                  bool
	Attributes              map[string]string
}

// NewCollector returns a Collector that does not listen yet.
func NewCollector(t *testing.T) *Collector { return &Collector{t: t} }

// promptExport replaces the default of five seconds between exports.
const promptExport = "OTEL_BSP_SCHEDULE_DELAY=20"

// OverHTTP starts to listen, and returns the environment of a node that exports to the collector.
func (c *Collector) OverHTTP() []string {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var request export.ExportTraceServiceRequest
		body, err := io.ReadAll(r.Body)
		if err != nil || r.URL.Path != "/v1/traces" || proto.Unmarshal(body, &request) != nil {
			http.Error(w, "not an OTLP request", http.StatusBadRequest)
			return
		}
		c.add(&request)
	}))
	c.t.Cleanup(server.Close)
	return []string{"OTEL_EXPORTER_OTLP_ENDPOINT=" + server.URL, promptExport}
}

// OverGRPC is like OverHTTP, for gRPC.
func (c *Collector) OverGRPC() []string {
	listener, err := net.Listen("tcp", Loopback(0))
	if err != nil {
		c.t.Fatal(err)
	}
	server := grpc.NewServer()
	export.RegisterTraceServiceServer(server, c)
	go func() { _ = server.Serve(listener) }()
	c.t.Cleanup(server.Stop)
	return []string{"OTEL_EXPORTER_OTLP_ENDPOINT=http://" + listener.Addr().String(), "OTEL_EXPORTER_OTLP_PROTOCOL=grpc", promptExport}
}

// Export implements the gRPC service.
func (c *Collector) Export(_ context.Context, request *export.ExportTraceServiceRequest) (*export.ExportTraceServiceResponse, error) {
	c.add(request)
	return &export.ExportTraceServiceResponse{}, nil
}

func (c *Collector) add(request *export.ExportTraceServiceRequest) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.received = append(c.received, request.String()...)
	for _, resource := range request.GetResourceSpans() {
		for _, scope := range resource.GetScopeSpans() {
			for _, s := range scope.GetSpans() {
				c.spans = append(c.spans, Span{
					Name:       s.GetName(),
					TraceID:    hex.EncodeToString(s.GetTraceId()),
					ID:         hex.EncodeToString(s.GetSpanId()),
					IsServer:   s.GetKind() == trace.Span_SPAN_KIND_SERVER,
					Duration:   time.Duration(s.GetEndTimeUnixNano() - s.GetStartTimeUnixNano()),
					ParentID:   hex.EncodeToString(s.GetParentSpanId()),
					Failed:     s.GetStatus().GetCode() == trace.Status_STATUS_CODE_ERROR,
					Attributes: attributeTexts(append(s.GetAttributes(), resource.GetResource().GetAttributes()...)),
				})
			}
		}
	}
}

func attributeTexts(attributes []*common.KeyValue) map[string]string {
	texts := map[string]string{}
	for _, a := range attributes {
		texts[a.GetKey()] = a.GetValue().GetStringValue()
		if number, ok := a.GetValue().GetValue().(*common.AnyValue_IntValue); ok {
			texts[a.GetKey()] = strconv.FormatInt(number.IntValue, 10)
		}
	}
	return texts
}

// Bytes returns everything that was received, as text.
func (c *Collector) Bytes() []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.received
}

// Trace returns the spans of a trace that have arrived.
func (c *Collector) Trace(id string) (spans []Span) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range c.spans {
		if s.TraceID == id {
			spans = append(spans, s)
		}
	}
	return spans
}
