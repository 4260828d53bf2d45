package tracing

import (
	"strings"
	"testing"
	"time"

	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/stint-limiter/stint/transport/door"
)

func TestIsEnabled(t *testing.T) {
	const endpoint = "OTEL_EXPORTER_OTLP_ENDPOINT=http://127.0.0.1:4318 "
	for _, c := range []struct {
		env     string
		enabled bool
		err     string
	}{
		{"", false, ""},
		{"OTEL_SERVICE_NAME=x", false, ""},
		{endpoint, true, ""},
		{"OTEL_EXPORTER_OTLP_TRACES_ENDPOINT=https://127.0.0.1/v1/traces", true, ""},
		{"OTEL_TRACES_EXPORTER=otlp", true, ""},
		{endpoint + "OTEL_SDK_DISABLED=TRUE", false, ""},
		{endpoint + "OTEL_TRACES_EXPORTER=none", false, ""},
		{endpoint + "OTEL_TRACES_EXPORTER=zipkin", false, "want otlp or none"},
		{"OTEL_EXPORTER_OTLP_ENDPOINT=collector:4317", false, "OTEL_EXPORTER_OTLP_ENDPOINT: want a URL"},
	} {
		t.Run(c.env, func(t *testing.T) {
			for _, name := range []string{"SDK_DISABLED", "TRACES_EXPORTER", "EXPORTER_OTLP_ENDPOINT", "EXPORTER_OTLP_TRACES_ENDPOINT"} {
				t.Setenv("OTEL_"+name, "")
			}
			for setting := range strings.FieldsSeq(c.env) {
				name, value, _ := strings.Cut(setting, "=")
				t.Setenv(name, value)
			}
			enabled, err := isEnabled()
			if enabled != c.enabled || (err == nil) != (c.err == "") || (err != nil && !strings.Contains(err.Error(), c.err)) {
				t.Errorf("isEnabled() = %v, %v; want %v and the error %q", enabled, err, c.enabled, c.err)
			}
		})
	}
}

// In a program with its own spans, the one in the context is the parent, whatever the headers say.
func TestContextTakesPrecedenceOverHeaders(t *testing.T) {
	recorder := tracetest.NewSpanRecorder()
	provider := sdk.NewTracerProvider(sdk.WithSpanProcessor(recorder))
	ctx, parent := provider.Tracer("test").Start(t.Context(), "handler")
	header := func(string) string { return "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01" }
	start := time.Now().Add(-time.Minute)
	New(provider, propagation.TraceContext{}, "middleware").Trace(ctx, header, start, &door.Verdict{Allowed: true, Unavailable: true})

	span := recorder.Ended()[0]
	if got, want := span.Parent().SpanID(), parent.SpanContext().SpanID(); got != want {
		t.Errorf("the parent is %v, want %v", got, want)
	}
	if !span.StartTime().Equal(start) {
		t.Errorf("the span starts at %v, want %v", span.StartTime(), start)
	}
	if span.Status().Code != codes.Error {
		t.Errorf("a request that failed open has the status %v, want an error", span.Status().Code)
	}
}
