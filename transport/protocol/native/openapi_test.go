package native

import (
	"encoding/json"
	"maps"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy/response"
	"github.com/stint-limiter/stint/transport/protocol/openapi"
	"github.com/stint-limiter/stint/transport/protocol/openapi/openapitest"
	"github.com/stint-limiter/stint/transport/testing/doortest"
)

// The document has each status of docs/reference/api.md.
func TestOpenAPIHasTheStatusesOfTheManual(t *testing.T) {
	page, err := os.ReadFile("../../../docs/reference/api.md")
	if err != nil {
		t.Fatal(err)
	}
	responses := openapitest.Load(t, openapi.Checks).Paths.Value(Path).Post.Responses
	statuses := regexp.MustCompile(`(?m)^\| (\d{3})`).FindAllStringSubmatch(string(page), -1)
	for _, status := range statuses {
		if responses.Value(status[1]) == nil {
			t.Errorf("the document has no status %s for %s", status[1], Path)
		}
	}
	if len(statuses) < 8 {
		t.Errorf("docs/reference/api.md has %d statuses", len(statuses))
	}
}

func sorted(names []string) []string {
	slices.Sort(names)
	return slices.Compact(names)
}

// The schema of a decision has each field that the encoder can write, and no other. A view with all
// fields set shows them.
func TestOpenAPIHasEveryResponseField(t *testing.T) {
	v := view{
		allowed: true, by: &transport.Limit{Text: "100/1m"}, limit: 100, remaining: 1, reset: 1, retry: 1, via: "holder", policy: true, rule: "all", current: 1,
		never: true, repeat: true, unrecorded: true, settled: true, settle: true, shadow: []string{"watch"}, receipt: 7, waited: 1, turn: bucket.Queued,
		paused: true, pause: true, failure: "why", wantsPlainKey: true,
		render: true, status: 429, headers: []response.Header{{Name: "Retry-After", Value: "1"}}, body: []byte("{}"),
	}
	for i := range reflect.TypeFor[view]().NumField() {
		if reflect.ValueOf(v).Field(i).IsZero() {
			t.Errorf("set view.%s in this test", reflect.TypeFor[view]().Field(i).Name)
		}
	}
	text := appendDecision(nil, &v, true)
	schema := openapitest.Load(t, openapi.Checks).Components.Schemas["Decision"]
	if err := openapitest.Fits(schema, text); err != nil {
		t.Errorf("%s does not match the schema: %v", text, err)
	}
	var fields map[string]any
	if err := json.Unmarshal(text, &fields); err != nil {
		t.Fatal(err)
	}
	if got, want := sorted(slices.Collect(maps.Keys(fields))), sorted(slices.Collect(maps.Keys(schema.Value.Properties))); !slices.Equal(got, want) {
		t.Errorf("the node writes %v, the document has %v", got, want)
	}
}

// The node accepts exactly the requests that the document allows, and every response matches the
// document.
func TestOpenAPIAgreesWithTheDoor(t *testing.T) {
	schemas := openapitest.Load(t, openapi.Checks).Components.Schemas
	d := New(Config{Checker: doortest.New(), Policies: set(doortest.Policy(t, shop))})
	accepted, refused := 0, 0
	rapid.Check(t, func(draw *rapid.T) {
		body, err := json.Marshal(anyRequest(draw))
		if err != nil {
			draw.Fatal(err)
		}
		wrong := openapitest.Fits(schemas["Request"], body)
		r := post(t, d, string(body))
		if (r.StatusCode() == 400) != (wrong != nil) {
			draw.Fatalf("%s\nthe node answers %d %s\nthe document says %v", body, r.StatusCode(), r.Body(), wrong)
		}
		answer := schemas["Answer"]
		if wrong == nil {
			accepted++
		} else {
			refused++
			answer = schemas["Problem"]
		}
		if err := openapitest.Fits(answer, r.Body()); err != nil {
			draw.Fatalf("%s\n%s\n%v", body, r.Body(), err)
		}
	})
	if accepted < 10 || refused < 10 {
		t.Errorf("%d requests were accepted and %d refused: the test shows little", accepted, refused)
	}
}

// anyRequest draws a request. Most of its fields are good, so that some requests are.
func anyRequest(t *rapid.T) any {
	check := map[string]any{}
	some := func(chance int, name string, good ...any) {
		if rapid.IntRange(1, 100).Draw(t, "chance of "+name) > chance {
			return
		}
		if rapid.IntRange(1, 40).Draw(t, "bad") == 1 {
			if name == "policy" {
				return // a text of the right form may still be the name of no policy
			}
			good = []any{nil, true, "", "x", -1, 1.5, []any{}, []any{7}, map[string]any{}, strings.Repeat("k", 513), 1 << 40}
		}
		check[name] = rapid.SampledFrom(good).Draw(t, name)
	}
	foreign := "policy"
	if rapid.Bool().Draw(t, "by key") {
		some(98, "key", "a", "é", strings.Repeat("k", 512))
		some(98, "limits", []any{"100/1m"}, []any{"100/1m", "60/1m requests"}, []any{"20 concurrent max=5m"}, []any{"5/1h", "2 concurrent max=1h"})
		some(40, "hits", 0, 1, 3, 4294967295, -2, nil)
		some(10, "receipt", true, false, "beef", "00A1", "0", nil)
		some(60, "id", "a1", strings.Repeat("i", 128), nil)
		for _, op := range []string{"charge", "reserve", "settle", "renew"} {
			some(25, op, true, true, true, false, nil)
		}
	} else {
		foreign = "key"
		some(98, "attributes", map[string]any{"method": "GET", "path": "/a?b=c", "ip": "203.0.113.9"}, map[string]any{"path": "http://shop/", "user": nil},
			map[string]any{"path": "a"}, map[string]any{"ip": "203.0.113.9, 10.0.0.1"}, map[string]any{})
		some(30, "policy", "shop", nil)
		some(30, "render", true, false, nil)
		some(30, "hits", 0, 1, 7, -1, nil)
	}
	if rapid.IntRange(1, 30).Draw(t, "unknown field") == 1 {
		check[rapid.SampledFrom([]string{"unknown", foreign}).Draw(t, "name")] = "x"
	}
	request := map[string]any{"checks": []any{check}}
	if rapid.IntRange(1, 10).Draw(t, "timeout") == 1 {
		request["timeout_ms"] = rapid.SampledFrom([]any{1, 10000, nil, 0, 10001, "1"}).Draw(t, "timeout_ms")
	}
	return request
}
