package tracing

import (
	"context"
	"fmt"
	"log/slog"
	"regexp"
	"sync/atomic"
	"time"

	"github.com/go-logr/logr"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/sdk/resource"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"golang.org/x/time/rate"

	"github.com/stint-limiter/stint/transport/door"
)

// An Exporter sends spans to a collector in the background. Its queue is bounded, so a slow
// collector loses spans and never delays a request.
type Exporter struct {
	provider   *sdk.TracerProvider
	propagator propagation.TextMapPropagator
	counts     spanCounts
}

type spanCounts struct{ sampled, exported atomic.Uint64 }

// FromEnvironment returns the exporter that the OTEL_* variables describe, or nil if they name no
// endpoint or exporter. version and instance identify the process in its spans.
//
// It redirects OpenTelemetry's process-wide error handler and logger to log.
func FromEnvironment(version, instance string, log *slog.Logger) (*Exporter, error) {
	if enabled, err := isEnabled(); !enabled {
		return nil, err
	}
	redirectErrors(log)
	ctx := context.Background()
	otlp, err := newExporter(ctx)
	if err != nil {
		return nil, err
	}
	service, err := resource.New(ctx,
		resource.WithAttributes(
			attribute.String("service.name", "stint"),
			attribute.String("service.version", version),
			attribute.String("service.instance.id", instance),
		),
		resource.WithTelemetrySDK(),
		resource.WithFromEnv(), // last, so that it overrides the defaults
	)
	if err != nil {
		otel.Handle(err) // the valid attributes still apply
	}
	e := &Exporter{propagator: newPropagator(log)}
	batcher := sdk.NewBatchSpanProcessor(countingExporter{otlp, &e.counts})
	e.provider = sdk.NewTracerProvider(sdk.WithResource(service), sdk.WithSpanProcessor(countingProcessor{batcher, &e.counts}))
	log.Info("tracing enabled", "collector", endpointHost())
	return e, nil
}

// Tracer returns the tracer for one integration.
func (e *Exporter) Tracer(integration string) door.Tracer {
	return New(e.provider, e.propagator, integration)
}

// Spans returns how many spans were sampled, and how many of them the collector has accepted. The
// others are queued or lost.
func (e *Exporter) Spans() (sampled, exported uint64) {
	exported = e.counts.exported.Load()
	return e.counts.sampled.Load(), exported
}

// Close sends the queued spans, and gives up after timeout.
func (e *Exporter) Close(timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	if err := e.provider.Shutdown(ctx); err != nil {
		return fmt.Errorf("send the last spans: %w", err)
	}
	return nil
}

type countingProcessor struct {
	sdk.SpanProcessor
	counts *spanCounts
}

func (p countingProcessor) OnEnd(span sdk.ReadOnlySpan) {
	p.counts.sampled.Add(1)
	p.SpanProcessor.OnEnd(span)
}

type countingExporter struct {
	sdk.SpanExporter
	counts *spanCounts
}

func (e countingExporter) ExportSpans(ctx context.Context, spans []sdk.ReadOnlySpan) error {
	err := e.SpanExporter.ExportSpans(ctx, spans)
	if err == nil {
		e.counts.exported.Add(uint64(len(spans)))
	}
	return err
}

// urlPattern finds URLs in errors. The path of an endpoint may contain a token.
var urlPattern = regexp.MustCompile(`https?://[^\s"]+`)

// redirectErrors logs the SDK's errors. It would write them to standard error, which may block.
func redirectErrors(log *slog.Logger) {
	sometimes := &rate.Sometimes{First: 3, Interval: time.Minute}
	otel.SetErrorHandler(otel.ErrorHandlerFunc(func(err error) {
		sometimes.Do(func() {
			text := urlPattern.ReplaceAllLiteralString(err.Error(), endpointHost())
			text = fmt.Sprintf("%.300s", text) // it may quote a whole error page
			log.Warn("tracing failed", "error", text, "hint", "check the collector and the OTEL_* variables")
		})
	}))
	otel.SetLogger(logr.New(settingsLog{log}))
}

// A settingsLog receives the SDK's reports of invalid variables. It omits their details, which
// quote the credentials in OTEL_EXPORTER_OTLP_HEADERS.
type settingsLog struct{ log *slog.Logger }

func (s settingsLog) Error(_ error, step string, _ ...any) {
	s.log.Warn("ignoring invalid OTEL_* variable", "failed", step)
}

func (settingsLog) Init(logr.RuntimeInfo)            {}
func (settingsLog) Enabled(int) bool                 { return false }
func (settingsLog) Info(int, string, ...any)         {}
func (s settingsLog) WithValues(...any) logr.LogSink { return s }
func (s settingsLog) WithName(string) logr.LogSink   { return s }
