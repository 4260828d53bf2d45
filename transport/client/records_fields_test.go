package client

import (
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/lifetime"
	"github.com/stint-limiter/stint/transport/protocol/native"
	"github.com/stint-limiter/stint/transport/testing/doortest"
)

const (
	onlyDecides = "it steers the decision, which is over"
	onlyAnswers = "it serves the response to the caller"
	notLearned  = "the response to a check lacks it, so a client cannot name this cause of a denial"
	nodeKnows   = "the node adds it from its own overrides, blocks and shadow mode"
)

// leftOut has the fields of a record that do not reach the node, each with the reason. A struct stands for all
// its fields.
var leftOut = map[string]string{
	"Settlements":  "the node has decided them as checks; Costs and IsRefunded have their result",
	"Settled":      "as Settlements",
	"IsFromClient": "the node sets it",
	"Delivery":     "it is the client's own progress in sending the record",

	"Checks.Address":     "the client has sent a blocked request under its blocked key",
	"Checks.Caller":      "the node derives it from the rule's name in the key",
	"Checks.Each":        onlyAnswers,
	"Checks.FormerKey":   "it has a secret",
	"Checks.Job":         "it connects a check with its settlement, which is left out",
	"Checks.OnSplit":     onlyDecides,
	"Checks.Pause":       "a pause is no request, and has no record",
	"Checks.Receipt":     "a refund is no request, and has no record",
	"Checks.Renewer":     onlyDecides,
	"Checks.Unavailable": onlyDecides,
	"Checks.PlainKey":    "it may be a secret, and only wildcards read it",
	"Checks.Value":       onlyDecides,
	"Checks.Waiter":      onlyDecides,

	"Checks.Tenant.Headroom": onlyDecides,
	"Checks.Tenant.Probe":    onlyDecides,
	"Checks.Tenant.Weight":   onlyDecides,

	"Checks.Limits.BillingDay":  "the text of a monthly limit has its day",
	"Checks.Limits.CountDenied": onlyDecides,
	"Checks.Limits.Former":      onlyDecides,
	"Checks.Limits.PolicyZone":  "the text of a calendar limit has its zone",
	"Checks.Limits.Scope":       "the node counts under the scope of an inline limit, with the rule's name in the key",
	"Checks.Limits.Shadow":      "Decisions.Shadowed says what a shadow limit would have denied",
	"Checks.Limits.Shared":      "it decides whether the key has the rule's name",
	"Checks.Limits.Role":        "the node decodes it from the key and the field rule, as rule_test.go shows",
	"Checks.Limits.Origin":      "the node decodes it from the key and the field rule, as rule_test.go shows",
	"Checks.Limits.IsOverride":  "the node decodes it from the key and the field rule, as rule_test.go shows",

	"Decisions.Blocked":   nodeKnows,
	"Decisions.Current":   "the node derives it from Limit and Remaining, so it is at most Limit",
	"Decisions.Each":      "the format has only the state of the deciding limit",
	"Decisions.Epoch":     "it serves refunds and explain",
	"Decisions.Full":      "Via says the same",
	"Decisions.Holder":    "it serves refunds and explain",
	"Decisions.KeepsEnds": "it serves the rollback",
	"Decisions.LockedOut": notLearned,
	"Decisions.Never":     onlyAnswers,
	"Decisions.Receipt":   "it serves refunds",
	"Decisions.Repeat":    "a request has one record, however often its checks were sent",
	"Decisions.Retry":     onlyAnswers,
	"Decisions.Settled":   "as Settlements",
	"Decisions.Share":     notLearned,
	"Decisions.Turn":      "a request has its record when it no longer waits",
}

type itemRoute struct{}

func (itemRoute) RouteOf(int) string { return "GET /items/{id}" }

// sampleRecords returns records in which every other field has a value at least once.
func sampleRecords() []lifetime.Record {
	checks := func(limits ...transport.Limit) []transport.Check {
		return []transport.Check{{
			Key: []byte("user=1"), Limits: limits, Hits: 50, Op: bucket.Reserve, Refundable: bucket.RefundableAll,
			Tenant: &transport.Tenant{Name: []byte("tenant=acme")}, Columns: []byte("plan=3:pro"),
		}}
	}
	hourly, daily := limit("api", "chat", "100/1h"), limit("api", "chat", "900/1d")
	allowed := []transport.Decision{{Outcome: bucket.Outcome{Allowed: true, By: 1, State: bucket.State{Limit: 900, Remaining: 850}}}}
	var denied transport.Decision
	denied.Paused, denied.Reset = true, time.Minute
	return []lifetime.Record{
		{Ending: lifetime.Denied, Routes: itemRoute{}, Checks: checks(limit("api", "chat", "5/1h first_hit_window")), Decisions: []transport.Decision{denied}},
		{Scope: lifetime.Running, ID: 7, Checks: checks(hourly, daily), Decisions: allowed},
		{
			ID: 7, WasAnnounced: true, Ending: lifetime.Answered, Status: 200, DecidedAt: time.Now().Add(-3 * time.Second),
			Checks: checks(hourly, daily), Decisions: allowed, Costs: []int64{30}, IsEstimate: []bool{true}, Reported: []int64{20},
			Assumptions: lifetime.Assumptions{lifetime.PriceUnknown.About("a model")},
			Unlimited: []lifetime.Unlimited{
				{Policy: "api", Rule: "free", Key: []byte("user=1"), Columns: []byte("plan=3:pro"), Hits: 2, IsRepeat: true},
			},
		},
		{Ending: lifetime.Cut, Checks: checks(hourly, daily), Decisions: allowed, Costs: []int64{0}, IsEstimate: []bool{false}, IsRefunded: []bool{true}},
		{Checks: checks(hourly), Decisions: []transport.Decision{{Outcome: bucket.Outcome{Allowed: true, Shadowed: 1}}}},
		{Ending: lifetime.Undecided, Checks: checks(hourly), Decisions: []transport.Decision{{Outcome: bucket.Outcome{By: -1}, Via: transport.ViaUnavailable}}},
	}
}

// A new field of a record, a check, a limit or a decision fails this test, until the client sends it and
// sampleRecords has a value for it, or leftOut says why not.
func TestEachFieldOfARecordReachesTheNodeOrIsLeftOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nw := newNetwork("a:1")
		defer nw.close()
		node := &fieldSink{Checker: doortest.New()}
		nw.nodes["a:1"].door = native.New(native.Config{Checker: node})
		c := newTestClient(t, nw, Config{Addrs: []string{"a:1"}})
		defer c.Close()

		hasArrived := map[string]bool{}
		for i, record := range sampleRecords() {
			sent := valuesOf(&record)
			c.records.Record(&record)
			synctest.Wait()
			got := *node.latest.Load()
			for field, want := range sent {
				isEqual := reflect.DeepEqual(got[field], want)
				hasArrived[field] = hasArrived[field] || isEqual
				if !isEqual && leftOut[field] == "" {
					t.Errorf("record %d: the node has %s = %v, want %v", i, field, got[field], want)
				}
			}
		}

		fields := fieldsOf(reflect.TypeFor[lifetime.Record](), "")
		for _, field := range fields {
			switch isLeftOut := leftOut[field] != ""; {
			case isLeftOut && hasArrived[field]:
				t.Errorf("%s reaches the node: remove it from leftOut", field)
			case !isLeftOut && !hasArrived[field]:
				t.Errorf("%s has not reached the node: send it and set it in sampleRecords, or add it to leftOut", field)
			}
		}
		for _, field := range slices.Sorted(maps.Keys(leftOut)) {
			if !slices.Contains(fields, field) {
				t.Errorf("leftOut has %s, which is no field of a record", field)
			}
		}
	})
}

// A node refuses a whole batch for a cause that it does not know.
func TestARecordHasOnlyCausesThatTheLastReleaseKnows(t *testing.T) {
	known := []string{"response_unseen", "price_unknown", "cost_unreadable", "count_unclear", "response_cut", "status_unseen", "body_unseen"}
	for _, cause := range lifetime.Causes {
		record := sampleRecords()[2]
		record.Assumptions = lifetime.Assumptions{cause.About("chat")}
		encoded := string(appendRecord(nil, &record))
		if !slices.ContainsFunc(known, func(name string) bool { return strings.Contains(encoded, name) }) {
			t.Errorf("a record with the cause %s is sent as %q, want one of the causes %q", cause, encoded, known)
		}
	}
}

// A fieldSink is a node that keeps the fields of its latest record.
type fieldSink struct {
	transport.Checker
	latest atomic.Pointer[fieldValues]
}

func (*fieldSink) Running(int) {}

func (k *fieldSink) Record(r *lifetime.Record) {
	values := valuesOf(r)
	for i, key := range values["Checks.Key"] { // the client has put the rule's name before each
		_, _, at := caller.CutRule([]byte(key.(string)))
		values["Checks.Key"][i] = key.(string)[at:]
	}
	k.latest.Store(&values)
}

// isLeaf reports whether a field is compared as a whole. A bucket.Limit travels as its text.
func isLeaf(t reflect.Type, path string) bool {
	return leftOut[path] != "" || t.Kind() != reflect.Struct || t == reflect.TypeFor[time.Time]() || t == reflect.TypeFor[bucket.Limit]()
}

// pathOf names a field as a selector would, so an embedded Outcome adds nothing.
func pathOf(parent string, f reflect.StructField) string {
	if f.Anonymous && f.IsExported() && !isLeaf(f.Type, "") {
		return parent
	}
	return strings.TrimPrefix(parent+"."+f.Name, ".")
}

// fieldsOf returns the paths of all leaves, such as "Checks.Tenant.Name".
func fieldsOf(t reflect.Type, path string) (paths []string) {
	for t.Kind() == reflect.Slice || t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if isLeaf(t, path) {
		return []string{path}
	}
	for f := range t.Fields() {
		paths = append(paths, fieldsOf(f.Type, pathOf(path, f))...)
	}
	return paths
}

// fieldValues has the values of each leaf that are not zero.
type fieldValues map[string][]any

func valuesOf(r *lifetime.Record) fieldValues {
	values := fieldValues{}
	values.add(reflect.ValueOf(r), "")
	return values
}

func (values fieldValues) add(v reflect.Value, path string) {
	switch {
	case v.IsZero() || !v.CanInterface():
	case v.Type() == reflect.TypeFor[[]byte]():
		values[path] = append(values[path], string(v.Bytes())) // a copy, because the node reuses its memory
	case v.Type() == reflect.TypeFor[time.Time]():
		values[path] = append(values[path], v.Interface().(time.Time).UnixMilli())
	case v.Type() == reflect.TypeFor[lifetime.Routes]():
		values[path] = append(values[path], v.Interface().(lifetime.Routes).RouteOf(0))
	case v.Kind() == reflect.Pointer:
		values.add(v.Elem(), path)
	case v.Kind() == reflect.Slice:
		for _, element := range v.Seq2() {
			values.add(element, path)
		}
	case isLeaf(v.Type(), path):
		values[path] = append(values[path], v.Interface())
	default:
		for f, field := range v.Fields() {
			values.add(field, pathOf(path, f))
		}
	}
}
