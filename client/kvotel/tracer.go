// Package kvotel instruments a Ringfort client with OpenTelemetry. It records a span for
// each call and the histogram db.client.operation.duration, following the semantic
// conventions for database clients.
//
//	tracer := kvotel.New(otel.GetTracerProvider(), otel.GetMeterProvider())
//	c, err := client.Open(ctx, target, client.WithTracer(tracer))
//
// A span is named after the operation in [client.CallInfo], with a prefix for calls with
// several keys, as in "BATCH get". A Scan or Watch is one span. Spans never contain keys or
// values. Traces do not continue on the nodes, because the client batches the calls of many
// callers into one request.
//
// In addition to the standard attributes, a span has ringfort.shard, ringfort.node,
// ringfort.attempts and ringfort.cached (the number of keys served from the client's cache)
// when their values are known. With [client.WithLeases], ringfort.leased counts the keys
// served under a lease, and ringfort.lease is "granted" or the reason why a read got none.
//
// The error.type attribute is set only for failures. It is not set for
// [client.ErrNotFound], [client.ErrConditionFailed] or a Watch whose context was canceled.
// Its value is "outcome_unknown" for every failed write that may have been applied.
package kvotel

import (
	"context"
	"errors"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/metric"
	semconv "go.opentelemetry.io/otel/semconv/v1.43.0"
	"go.opentelemetry.io/otel/semconv/v1.43.0/dbconv"
	"go.opentelemetry.io/otel/trace"

	"github.com/ringfort/ringfort/client"
)

const (
	scope  = "github.com/ringfort/ringfort/client/kvotel"
	system = "ringfort"
)

// New returns a tracer for [client.WithTracer]. To record only spans or only metrics, pass
// a provider from OpenTelemetry's noop packages for the other argument.
func New(spans trace.TracerProvider, metrics metric.MeterProvider) client.Tracer {
	meter := metrics.Meter(scope, metric.WithSchemaURL(semconv.SchemaURL))
	// The boundaries are those of the conventions.
	duration, err := dbconv.NewClientOperationDuration(meter,
		metric.WithExplicitBucketBoundaries(.001, .005, .01, .05, .1, .5, 1, 5, 10))
	if err != nil {
		otel.Handle(err) // the instrument then records nothing
	}
	return &tracer{spans: spans.Tracer(scope, trace.WithSchemaURL(semconv.SchemaURL)), duration: duration}
}

type tracer struct {
	spans    trace.Tracer
	duration dbconv.ClientOperationDuration
}

// TraceStart begins a span.
func (t *tracer) TraceStart(ctx context.Context, call client.CallInfo) context.Context {
	name, batch := operation(call)
	attributes := []attribute.KeyValue{semconv.DBSystemNameKey.String(system), semconv.DBOperationName(name)}
	if batch {
		attributes = append(attributes, semconv.DBOperationBatchSize(call.Keys))
	}
	ctx, _ = t.spans.Start(ctx, name, trace.WithSpanKind(trace.SpanKindClient), trace.WithAttributes(attributes...))
	return ctx
}

// TraceEnd ends the span and records the duration.
func (t *tracer) TraceEnd(ctx context.Context, call client.CallInfo) {
	name, _ := operation(call)
	measured := []attribute.KeyValue{t.duration.AttrOperationName(name)}
	span := trace.SpanFromContext(ctx)
	defer span.End()
	if fault := errorTypeOf(call); fault != "" {
		measured = append(measured, semconv.ErrorTypeKey.String(fault))
		span.SetAttributes(semconv.ErrorTypeKey.String(fault))
		span.SetStatus(codes.Error, fault)
	}
	t.duration.Record(ctx, call.Duration.Seconds(), system, measured...)
	if !span.IsRecording() {
		return
	}
	if call.Op == "scan" || call.Op == "list" {
		span.SetAttributes(semconv.DBResponseReturnedRows(call.Keys))
	}
	if call.Node != "" {
		span.SetAttributes(attribute.Int64("ringfort.shard", int64(call.Shard)), attribute.String("ringfort.node", call.Node))
	}
	if call.Attempts > 0 {
		span.SetAttributes(attribute.Int("ringfort.attempts", call.Attempts))
	}
	if call.Cached > 0 {
		span.SetAttributes(attribute.Int("ringfort.cached", call.Cached))
	}
	if call.Leased > 0 {
		span.SetAttributes(attribute.Int("ringfort.leased", call.Leased))
	}
	if call.Lease != client.LeaseNotRequested {
		span.SetAttributes(attribute.String("ringfort.lease", call.Lease.String()))
	}
}

// operation is the call's name, and whether it is made of several operations.
func operation(call client.CallInfo) (name string, batch bool) {
	switch call.Op {
	case "get", "put", "delete":
		if call.Keys != 1 {
			return "BATCH " + call.Op, true
		}
	}
	return call.Op, false
}

// errorTypes names the kinds of error for error.type; "" is an answer, no fault. Dashboards
// rely on the names.
var errorTypes = map[error]string{
	client.ErrNotFound:        "",
	client.ErrConditionFailed: "",
	client.ErrInDoubt:         "outcome_unknown",
	client.ErrInvalid:         "invalid",
	client.ErrTooLarge:        "too_large",
	client.ErrCrossSlot:       "cross_slot",
	client.ErrBadToken:        "bad_token",
	client.ErrReusedID:        "reused_id",
	client.ErrNotANumber:      "not_a_number",
	client.ErrWrongType:       "wrong_type",
	client.ErrOverflow:        "overflow",
	client.ErrCompacted:       "compacted",
	client.ErrUnavailable:     "unavailable",
	client.ErrOverloaded:      "overloaded",
	client.ErrQuotaExceeded:   "quota_exceeded",
	client.ErrNoSpace:         "no_space",
	client.ErrTimeout:         "timeout",
	client.ErrCanceled:        "canceled",
	client.ErrExpired:         "expired",
	client.ErrClosed:          "closed",
	client.ErrNotInitialized:  "not_initialized",
	client.ErrWrongCluster:    "wrong_cluster",
	client.ErrFormat:          "format",
	client.ErrInternal:        "internal",
}

// errorTypeOf names what went wrong, "" if nothing did.
func errorTypeOf(call client.CallInfo) string {
	e, failed := errors.AsType[*client.Error](call.Err)
	switch {
	case !failed, call.Op == "watch" && e.Kind == client.ErrCanceled:
		return ""
	case e.InDoubt:
		return errorTypes[client.ErrInDoubt]
	}
	if name, known := errorTypes[e.Kind]; known {
		return name
	}
	return semconv.ErrorTypeOther.Value.AsString()
}
