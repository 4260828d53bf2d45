package proxy

import (
	"compress/gzip"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/docs/manual"
	"github.com/stint-limiter/stint/transport/middleware"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/inspect"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
	"github.com/stint-limiter/stint/transport/testing/testnode"
)

// An aiResponse is for 50,000 input and 4,000 output tokens. text holds the output, and usage is
// the part of a stream that follows it.
type aiResponse struct{ name, path, text, usage, whole string }

func event(data string) string { return "data: " + data + "\n\n" }

func deltas(before, after string) string {
	return strings.Repeat(event(before+strings.Repeat("word", 100)+after), 40)
}

var aiResponses = []aiResponse{
	{
		name: "openai-chat", path: "/v1/chat/completions",
		text:  deltas(`{"choices":[{"index":0,"delta":{"content":"`, `"}}],"usage":null}`),
		usage: event(`{"choices":[],"usage":{"prompt_tokens":50000,"completion_tokens":4000,"total_tokens":54000}}`) + event("[DONE]"),
		whole: `{"usage":{"prompt_tokens":50000,"completion_tokens":4000,"total_tokens":54000,"prompt_tokens_details":{"cached_tokens":9}}}`,
	},
	{
		name: "openai-responses", path: "/v1/responses",
		text:  event(`{"type":"response.created","response":{"usage":null}}`) + deltas(`{"type":"response.output_text.delta","delta":"`, `"}`),
		usage: event(`{"type":"response.completed","response":{"usage":{"input_tokens":50000,"output_tokens":4000,"total_tokens":54000}}}`),
		whole: `{"usage":{"input_tokens":50000,"input_tokens_details":{"cached_tokens":9},"output_tokens":4000,"total_tokens":54000}}`,
	},
	{
		name: "anthropic", path: "/v1/messages",
		text: "event: message_start\n" +
			event(`{"message":{"usage":{"input_tokens":30000,"cache_read_input_tokens":15000,"cache_creation_input_tokens":5000,"output_tokens":1}}}`) +
			deltas(`{"type":"content_block_delta","delta":{"type":"text_delta","text":"`, `"}}`),
		usage: event(`{"type":"message_delta","usage":{"input_tokens":null,"output_tokens":4000}}`) + event(`{"type":"message_stop"}`),
		whole: `{"usage":{"input_tokens":30000,"cache_read_input_tokens":20000,"output_tokens":4000}}`,
	},
	{
		name: "gemini", path: "/v1beta/models/g:streamGenerateContent",
		text:  deltas(`{"candidates":[{"content":{"parts":[{"text":"`, `"}]}}],"usageMetadata":{"promptTokenCount":50000,"totalTokenCount":50000}}`),
		usage: event(`{"candidates":[{"finishReason":"STOP"}],"usageMetadata":{"promptTokenCount":50000,"candidatesTokenCount":3000,"thoughtsTokenCount":1000,"totalTokenCount":54000}}`),
		whole: `[{"usageMetadata":{"promptTokenCount":50000}},{"usageMetadata":{"promptTokenCount":50000,"totalTokenCount":54000}}]`,
	},
	{
		name: "gemini-interactions", path: "/v1beta/interactions",
		text:  deltas(`{"event_type":"step.delta","delta":{"type":"text","text":"`, `"}}`),
		usage: event(`{"event_type":"interaction.completed","interaction":{"usage":{"total_input_tokens":50000,"total_tokens":54000}}}`),
		whole: `{"usage":{"total_input_tokens":50000,"total_output_tokens":3000,"total_thought_tokens":1000,"total_tokens":54000}}`,
	},
}

// aiRequest asks for as little as it can, and has 200,000 bytes.
var aiRequest = func() string {
	const start, end = `{"model":"large","max_tokens":1,"prompt":"`, `"}`
	return start + strings.Repeat("x", 200_000-len(start)-len(end)) + end
}()

// aiBlocks returns the code blocks of the manual's page.
func aiBlocks(t *testing.T) (blocks []string) {
	page := manual.WithExamples(t, manual.Page(t, "docs/guides/ai-tokens.md"))
	for _, m := range regexp.MustCompile("(?s)```\\w+\n(.*?)```").FindAllStringSubmatch(page, -1) {
		blocks = append(blocks, m[1])
	}
	return blocks
}

// An aiCall is one request to an API behind the proxy or the middleware.
type aiCall struct {
	integration, policy, prices, path, body string
	// api responds. gone is closed when the integration's server has seen the client disconnect.
	api     func(w http.ResponseWriter, r *http.Request, gone <-chan struct{})
	hangsUp bool
	// assumed receives for how many responses the first rule has assumed a part of the cost, unless it is nil.
	assumed *uint64
}

// charge returns the status, the settled cost and the number of estimated responses.
func (c aiCall) charge(t *testing.T) (status int, hits, estimated uint64) {
	t.Helper()
	files := []yamlfile.File{{Name: "ai.yaml", Src: []byte(c.policy)}}
	if c.prices != "" {
		files = append(files, yamlfile.File{Name: "prices.csv", Src: []byte(c.prices)})
	}
	policies, problems := policy.ParseAll(time.Now(), files)
	if policies == nil || problems.Count(yamlfile.Warning) > 0 {
		t.Fatalf("ParseAll reported %v, want no errors or warnings", problems)
	}
	gone, done := make(chan struct{}), make(chan struct{})
	api := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		c.api(w, r, gone)
	})
	door := middleware.Config{Checker: testnode.New(), Policies: func() []*policy.Policy { return policies }, Log: new(lines).logger()}
	limited := middleware.With(door)(api)
	if c.integration == "proxy" {
		config := Config{Backends: []string{serveBackend(t, api).URL}}
		if err := config.Fill(); err != nil {
			t.Fatal(err)
		}
		p := New(config, door)
		defer p.Close()
		limited = p
	}
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer close(done)
		go func() { <-r.Context().Done(); close(gone) }()
		limited.ServeHTTP(w, r)
	}))
	defer front.Close()

	r, _ := http.NewRequest(http.MethodPost, front.URL+c.path, strings.NewReader(c.body))
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("Accept-Encoding", "br")
	response, err := front.Client().Do(r)
	if err != nil {
		t.Fatal(err)
	}
	if !c.hangsUp {
		io.Copy(io.Discard, response.Body)
	}
	response.Body.Close()
	<-done
	for _, rule := range policies[0].RuleStats() {
		hits += rule.Settled
		estimated += rule.Estimated
	}
	if c.assumed != nil {
		*c.assumed = inspect.UnknownUsageOf(policies[0])[0].Assumed.Responses
	}
	return response.StatusCode, hits, estimated
}

func writing(body string) func(http.ResponseWriter, *http.Request, <-chan struct{}) {
	return func(w http.ResponseWriter, r *http.Request, _ <-chan struct{}) {
		if r.Header.Get("Accept-Encoding") == "" { // it would be unreadable otherwise
			io.WriteString(w, body)
		}
	}
}

func TestAITokens(t *testing.T) {
	rules := aiBlocks(t)[0]
	for _, ai := range aiResponses {
		begin := func(w http.ResponseWriter) {
			io.WriteString(w, ai.text)
			http.NewResponseController(w).Flush()
		}
		for _, c := range []struct {
			name            string
			api             func(http.ResponseWriter, *http.Request, <-chan struct{})
			hits, estimated uint64
		}{
			{"whole", writing(ai.whole), 54000, 0},
			{"stream", writing(ai.text + ai.usage), 54000, 0},
			{"gzip", func(w http.ResponseWriter, _ *http.Request, _ <-chan struct{}) {
				w.Header().Set("Content-Encoding", "gzip")
				z := gzip.NewWriter(w)
				io.WriteString(z, ai.text+ai.usage)
				z.Close()
			}, 54000, 0},
			{"hang-up", func(w http.ResponseWriter, r *http.Request, gone <-chan struct{}) {
				begin(w)
				<-gone
				for _, part := range []string{ai.text, ai.text, ai.usage} {
					if _, err := io.WriteString(w, part); err != nil || r.Context().Err() != nil {
						return
					}
				}
			}, 54000, 0},
			{"broken stream", func(w http.ResponseWriter, _ *http.Request, _ <-chan struct{}) {
				begin(w)
				panic(http.ErrAbortHandler)
			}, 54000, 1},
			{"no usage", writing(regexp.MustCompile(`"usage(Metadata)?"`).ReplaceAllString(ai.text, `"other"`)), 54000, 1},
			{"refused", func(w http.ResponseWriter, _ *http.Request, _ <-chan struct{}) { w.WriteHeader(400) }, 0, 0},
		} {
			for _, integration := range []string{"proxy", "middleware"} {
				t.Run(ai.name+"/"+c.name+"/"+integration, func(t *testing.T) {
					call := aiCall{integration: integration, policy: rules, path: ai.path, body: aiRequest, api: c.api, hangsUp: c.name == "hang-up"}
					if _, hits, estimated := call.charge(t); hits != c.hits || estimated != c.estimated {
						t.Errorf("charged %d with %d estimated responses, want %d with %d", hits, estimated, c.hits, c.estimated)
					}
				})
			}
		}
	}
}

func TestAIUsageFieldsAreFoundInEvents(t *testing.T) {
	const rules = `{ name: ai, client_ip: { trusted_proxies: [] }, key: [ip],
  rules: { r: { limits: 1000000/1h, cost: { default: 1000, answer: { json: [usage.input_tokens, usage.output_tokens] } } } } }`
	for i, want := range map[int]uint64{1: 54000, 2: 34000} {
		ai := aiResponses[i]
		call := aiCall{policy: rules, path: ai.path, body: "{}", api: writing(ai.text + ai.usage)}
		if _, hits, _ := call.charge(t); hits != want {
			t.Errorf("%s: charged %d, want %d", ai.name, hits, want)
		}
	}
}

func TestAIBudgetInMoneyDeniesRequestsWithoutUsage(t *testing.T) {
	blocks := aiBlocks(t)
	for request, wantAllowed := range map[string]bool{
		`/v1/chat/completions {"messages":[]}`:                                                       true,
		`/v1/chat/completions {"messages":[],"stream":true}`:                                         false,
		`/v1/chat/completions {"messages":[],"stream":true,"stream_options":{"include_usage":true}}`: true,
		`/v1/completions {"stream":true}`:                                                            false,
		`/chat/completions {"stream":true}`:                                                          false,
		`/v1/chat/completions {"stream":"true"}`:                                                     false,
		`/v1/chat/completions {"stream":1}`:                                                          false,
		`/v1/chat/completions {"stream":null}`:                                                       true,
		`/v1/chat/completions {"stream":true,"stream_options":null}`:                                 false,
		`/v1/completions {"stream":true,"stream_options":{"Include_Usage":true}}`:                    false,
		`/v1/completions {"stream":true,"Stream_Options":{"include_usage":true}}`:                    false,
		`/v1/completions {"stream":true,"stream_options.include_usage":true}`:                        false,
		`/v1/completions {"stream":true,"stream_options":{"Other":1,"include_usage":true}}`:          true,
		`/openai/deployments/large/chat/completions {"stream":true}`:                                 false,
		`/v1/chat/completions/ {"stream":true}`:                                                      false,
		`/v1/fim/completions {"stream":true}`:                                                        true,
		`/v1/agents/completions {"stream":true}`:                                                     true,
		`/engines/fim/completions {"stream":true}`:                                                   false,
		`/v1/responses {"stream":true}`:                                                              true,
		`/v1/responses {"background":true}`:                                                          false,
		`/v1beta/interactions {"background":true}`:                                                   false,
		`/v1/responses {"service_tier":"priority"}`:                                                  false,
		`/v1/responses {"service_tier":"ultrafast"}`:                                                 false,
		`/v1/responses/compact {"service_tier":"priority"}`:                                          false,
		`/v1/responses/compact {"service_tier":"auto"}`:                                              true,
		`/v1/responses {"service_tier":"auto"}`:                                                      true,
		`/v1/responses {"service_tier":null,"tools":null,"fallbacks":[]}`:                            true,
		`/v1beta/models/small:generateContent {"serviceTier":"priority"}`:                            false,
		`/v1beta/models/small:generateContent {"tools":[{"googleSearch":{}}]}`:                       true,
		`/v1/messages {"speed":"fast"}`:                                                              false,
		`/v1/messages {"fallbacks":[{"model":"large"}]}`:                                             false,
		`/v1/messages {"tools":[{"name":"a"},{"type":"advisor_1","model":"large"}]}`:                 false,
		`/v1/messages {"tools":[{"name":"advisor"}]}`:                                                true,
		`/v1beta/triggers {}`:                                                                        false,
		`/v1beta/interactions {}`:                                                                    true,
		`/v1/messages/batches {}`:                                                                    false,
	} {
		path, body, _ := strings.Cut(request, " ")
		call := aiCall{policy: blocks[2], prices: blocks[1], path: path, body: body, api: writing("{}")}
		if status, _, _ := call.charge(t); (status == http.StatusOK) != wantAllowed {
			t.Errorf("%s: status %d; want it allowed: %v", request, status, wantAllowed)
		}
	}
}

func TestAIBudgetInMoneyPricesTheModelThatRuns(t *testing.T) {
	const small, large = 17_500, 210_000
	blocks := aiBlocks(t)
	prices := blocks[1] + "Org/Tiny-1.5,0.25,1.25\nmodels/tiny,0.25,1.25\nprod+small,0.25,1.25\n"
	padding := `"text":"` + strings.Repeat("x", 21<<20) + `"`
	for request, want := range map[string]uint64{
		`/v1/chat/completions {"model":"small"}`:                     small,
		`/v1/chat/completions {"model":"large"}`:                     large,
		`/v1/chat/completions {"model":"new"}`:                       large,
		`/v1/chat/completions {"model":7}`:                           large,
		`/v1/chat/completions {"model":"large","Model":"small"}`:     large,
		`/v1/chat/completions?model=large {"model":"small"}`:         large,
		`/engines/large/chat/completions {"model":"small"}`:          large,
		`/openai/deployments/large/embeddings {"model":"small"}`:     large,
		`/openai/deployments/small/embeddings {"model":"small"}`:     small,
		`/openai/deployments/small/embeddings {"model":"large"}`:     large,
		`/openai/deployments/small/chat/completions {}`:              small,
		`/openai/deployments/large/models/small:x {}`:                large,
		`/engines/small/chat/completions {"model":"small"}`:          small,
		`/models/chat/completions {"model":"small"}`:                 small,
		`/v1/chat/completions?model=small {"model":"small"}`:         small,
		`/v1/completions?model=small&model=large {"model":"small"}`:  large,
		`/v1beta/openai/chat/completions {"model":"models/tiny"}`:    small,
		`/openai/deployments/prod/embeddings {"model":"small"}`:      small,
		`/openai/deployments/prod/embeddings {"model":"new"}`:        large,
		`/openai/deployments/v1/embeddings {"model":"small"}`:        large,
		`/engines/prod/embeddings {"model":"large","Model":"small"}`: large,
		`/engines/v1/chat/completions {"model":"small"}`:             small,
		`/engines/llama.cpp/v1/embeddings {"model":"small"}`:         small,
		`/engines/small/v1/embeddings {"model":"large"}`:             large,
		`/v1/engines/large/completions {"model":"small"}`:            large,
		`/v1/messages?beta=true {"model":"small"}`:                   small,
		`/v1/messages {"model":"small",PADDING}`:                     small,
		`/v1/messages {PADDING,"model":"large"}`:                     large,
		`/v1/responses {"model":"Org/Tiny-1.5"}`:                     small,
		`/v1beta/interactions {"model":"small"}`:                     small,
		`/v1beta/models/small:generateContent {}`:                    small,
		`/v1beta/models/small%3AgenerateContent {}`:                  small,
		`/v1beta/models/small:70b:generateContent {}`:                large,
		`/v1beta/models/Org/Tiny-1.5:generateContent {}`:             small,
		`/v1/models/small:streamGenerateContent?alt=sse {}`:          small,
		`/v1beta/models/small:embedContent {"model":"models/small"}`: small,
		`/v1beta/models/large:generateContent {"model":"small"}`:     large,
		`/v1beta/models/small:generateContent {"model":"large"}`:     large,
		`/v1beta/tunedModels/mine:generateContent {"model":"small"}`: large,

		`/openai/Deployments/large/embeddings {"model":"small"}`:      large,
		`/v1beta/Models/large:generateContent {"model":"small"}`:      large,
		`/v1beta/tunedmodels/mine:generateContent {"model":"small"}`:  large,
		`/v1/endpoints/7:generateContent {"model":"small"}`:           large,
		`/v1/endpoints/openapi/chat/completions {"model":"small"}`:    small,
		`/model/large/invoke {"model":"small"}`:                       large,
		`/model/v1/chat/completions {"model":"small"}`:                small,
		`/deployments/large/engines/v1/embeddings {"model":"small"}`:  large,
		`/openai/deployments/prod/large/embeddings {"model":"small"}`: large,
		`/openai/deployments/small/pro/chat/completions {}`:           large,
		`/engines/Org/Tiny-1.5/completions {"model":"Org/Tiny-1.5"}`:  small,
		`/openai/deployments/small/images/generations {}`:             small,
		`/openai/deployments/small/audio/transcriptions {}`:           small,
		`/openai/deployments/small/responses {}`:                      small,
	} {
		path, body, _ := strings.Cut(strings.Replace(request, "PADDING", padding, 1), " ")
		call := aiCall{integration: "proxy", policy: blocks[2], prices: prices, path: path, body: body, api: writing(aiResponses[0].whole)}
		if status, hits, estimated := call.charge(t); hits != want || estimated != 0 {
			t.Errorf("%s got %d, and cost %d with %d estimates; want %d with none", request, status, hits, estimated, want)
		}
	}
}

func TestAIBudgetInMoneyCountsAMissingPrice(t *testing.T) {
	const azure = "/openai/deployments/prod/chat/completions"
	blocks := aiBlocks(t)
	byCaller := strings.Replace(blocks[2], "by: model, column: output", "by: ip, column: output", 1)
	for _, c := range []struct {
		policy, rows, path, model string
		want                      uint64
	}{
		{blocks[2], "", azure, "small", 1},
		{blocks[2], "", "/v1/messages", "new", 1},
		{blocks[2], "", "/model/large/invoke", "small", 1},
		{blocks[2], "", "/v1/messages", "small", 0},
		{blocks[2], "prod+small,1,2\n", azure, "small", 0},
		{blocks[2], "new,,\n", "/v1/messages", "new", 0},
		{byCaller, "", "/v1/messages", "small", 0},
	} {
		prices := blocks[1] + c.rows
		if c.policy == byCaller { // only some callers have a price of their own
			prices = "model,ip,input,output\nsmall,192.0.2.1,1,2\n"
		}
		var got uint64
		call := aiCall{policy: c.policy, prices: prices, path: c.path, body: `{"model":"` + c.model + `"}`, assumed: &got}
		call.api = writing(aiResponses[0].whole)
		call.charge(t)
		if got != c.want {
			t.Errorf("%s at %s with the prices %q has %d assumptions, want %d", c.model, c.path, prices, got, c.want)
		}
	}
}

// The routes are those of the SDKs of OpenAI, Anthropic and Google.
func TestAIBudgetInMoneyPricesFreesOrDeniesEachRoute(t *testing.T) {
	blocks := aiBlocks(t)
	for _, c := range []struct {
		status int
		hits   uint64
		paths  string
	}{
		{200, 17_500, `/v1/completions /v1/responses/compact /v1/decisions /v1/embeddings /v1/images/generations /v1/images/edits
			/v1/audio/transcriptions /v1/agents/completions /v1/files/../responses /v1/uploads/%2e%2e/responses
			/v1/projects/p/locations/l/publishers/google/models/small:generateContent`},
		{200, 0, `/v1/moderations /v1/content_provenance_checks /v1/files /upload/v1beta/files /v1/uploads /v1/uploads/u/parts
			/v1/conversations /v1/conversations/c/items /v1/vector_stores /v1/vector_stores/v/files /v1/skills /v1/skills/s/versions
			/v1/batches/b/cancel /v1/responses/r/cancel /v1/messages/batches/b/cancel /v1/fine_tuning/jobs/j/cancel /v1/evals/e/runs/r/cancel`},
		{403, 0, `/v1/audio/speech /v1/audio/translations /v1/videos /v1/videos/v/remix /v1/realtime/client_secrets /v1/live/sessions
			/v1/agents /v1/agents/sessions/s/events /v1/sessions /v1/evals/e/runs /v1/containers /v1/organization/invites
			/v1beta/models/small:predictLongRunning /v1alpha/auth_tokens /v1/batches /v1/messages/batches
			/v1/fine_tuning/jobs /v1/fine_tuning/jobs/j/resume`},
	} {
		for path := range strings.FieldsSeq(c.paths) {
			call := aiCall{policy: blocks[2], prices: blocks[1], path: path, body: `{"model":"small"}`, api: writing(aiResponses[0].whole)}
			if status, hits, _ := call.charge(t); status != c.status || hits != c.hits {
				t.Errorf("POST %s gets %d and costs %d, want %d and %d", path, status, hits, c.status, c.hits)
			}
		}
	}
}
