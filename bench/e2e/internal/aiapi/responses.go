//go:build e2e

package aiapi

import "fmt"

// A response has both of its forms. The generated text is always "Hello world".
type response struct {
	whole string
	// start has the events up to the first text, and rest the others.
	start, rest []string
	tokens      int
}

var routes = map[string]func(*request) response{
	"/v1/chat/completions":      chatCompletion,
	"/v1/responses":             modelResponse,
	"/v1/responses/compact":     compactedResponse,
	"/v1/embeddings":            embeddings,
	"/v1/messages":              message,
	"/v1/messages/count_tokens": func(*request) response { return response{whole: fmt.Sprintf(`{"input_tokens":%d}`, inputTokens)} },
}

const totalTokens = inputTokens + outputTokens

func chatCompletion(in *request) response {
	usage := fmt.Sprintf(`{"prompt_tokens":%d,"completion_tokens":%d,"total_tokens":%d}`, inputTokens, outputTokens, totalTokens)
	object := func(kind, choices, usage string) string {
		return fmt.Sprintf(`{"id":"c1","object":%q,"created":1,"model":"m","choices":[%s],"usage":%s}`, kind, choices, usage)
	}
	const chunk = "chat.completion.chunk"
	out := response{
		whole:  object("chat.completion", `{"index":0,"finish_reason":"stop","message":{"role":"assistant","content":"Hello world"}}`, usage),
		start:  []string{object(chunk, `{"index":0,"delta":{"role":"assistant","content":"Hello"}}`, "null")},
		rest:   []string{object(chunk, `{"index":0,"finish_reason":"stop","delta":{"content":" world"}}`, "null")},
		tokens: totalTokens,
	}
	if in.StreamOptions.IncludeUsage {
		out.rest = append(out.rest, object(chunk, "", usage))
	}
	out.rest = append(out.rest, "[DONE]")
	return out
}

var responseUsage = fmt.Sprintf(`{"input_tokens":%d,"input_tokens_details":{"cached_tokens":0,"cache_write_tokens":0},
	"output_tokens":%d,"output_tokens_details":{"reasoning_tokens":100},"total_tokens":%d}`, inputTokens, outputTokens, totalTokens)

func modelResponse(*request) response {
	object := func(status, output, usage string) string {
		return fmt.Sprintf(`{"id":"r1","object":"response","created_at":1,"model":"m","parallel_tool_calls":true,"tool_choice":"auto",
			"tools":[],"status":%q,"output":[%s],"usage":%s}`, status, output, usage)
	}
	delta := func(number int, text string) string {
		return fmt.Sprintf(`{"type":"response.output_text.delta","sequence_number":%d,"item_id":"m1","output_index":0,"content_index":0,
			"logprobs":[],"delta":%q}`, number, text)
	}
	whole := object("completed", `{"id":"m1","type":"message","role":"assistant","status":"completed",
		"content":[{"type":"output_text","annotations":[],"text":"Hello world"}]}`, responseUsage)
	return response{
		whole:  whole,
		start:  []string{`{"type":"response.created","sequence_number":0,"response":` + object("in_progress", "", "null") + `}`, delta(1, "Hello")},
		rest:   []string{delta(2, " world"), `{"type":"response.completed","sequence_number":3,"response":` + whole + `}`},
		tokens: totalTokens,
	}
}

func compactedResponse(*request) response {
	return response{whole: `{"id":"r1","object":"response.compaction","created_at":1,"output":[],"usage":` + responseUsage + `}`, tokens: totalTokens}
}

func embeddings(*request) response {
	const format = `{"object":"list","model":"m","data":[{"object":"embedding","index":0,"embedding":[0.5]}],
		"usage":{"prompt_tokens":%[1]d,"total_tokens":%[1]d}}`
	return response{whole: fmt.Sprintf(format, inputTokens), tokens: inputTokens}
}

func message(in *request) response {
	const cached = 3000
	counts := func(input, cached, output int) string {
		return fmt.Sprintf(`"input_tokens":%d,"cache_read_input_tokens":%d,"cache_creation_input_tokens":0,"output_tokens":%d`, input, cached, output)
	}
	turn, iterations, tokens := counts(inputTokens-cached, cached, outputTokens), "", totalTokens
	if in.Model == "compacting" {
		iterations = fmt.Sprintf(`,"iterations":[{"type":"compaction",%s},{"type":"message",%s}]`, counts(compactionTokens-3000, 0, 3000), turn)
		tokens += compactionTokens
	}
	object := func(content, stopReason, usage string) string {
		return fmt.Sprintf(`{"id":"m1","type":"message","role":"assistant","model":"m","content":[%s],"stop_reason":%s,"usage":{%s}}`,
			content, stopReason, usage)
	}
	delta := func(text string) string {
		return fmt.Sprintf(`{"type":"content_block_delta","index":0,"delta":{"type":"text_delta","text":%q}}`, text)
	}
	return response{
		whole: object(`{"type":"text","text":"Hello world"}`, `"end_turn"`, turn+iterations),
		start: []string{
			`{"type":"message_start","message":` + object("", "null", counts(inputTokens-cached, cached, 1)) + `}`,
			`{"type":"content_block_start","index":0,"content_block":{"type":"text","text":""}}`,
			delta("Hello"),
		},
		rest: []string{
			delta(" world"),
			`{"type":"content_block_stop","index":0}`,
			fmt.Sprintf(`{"type":"message_delta","delta":{"stop_reason":"end_turn"},"usage":{"output_tokens":%d%s}}`, outputTokens, iterations),
			`{"type":"message_stop"}`,
		},
		tokens: tokens,
	}
}
