package cost

import (
	"slices"
	"strings"

	"github.com/stint-limiter/stint/transport/internal/engine/request"
)

// This file reads the token counts of OpenAI's Chat Completions and Responses, Anthropic's Messages
// and Gemini, streamed or not. The field names do not conflict, so no format has to be configured.

// A tokenKind is one of the token counts that providers report.
type tokenKind int

const (
	inputTokens     tokenKind = iota
	outputTokens              // with reasoning
	totalTokens               // Gemini's, which includes thoughts
	cachedTokens              // a part of inputTokens
	cacheReadTokens           // Anthropic reports these two in addition to inputTokens
	cacheWriteTokens
	toolInputTokens // Gemini reports them in addition to inputTokens
	numTokenKinds
)

// usageFields lists the JSON paths of all token counts. final marks a field that a stream sends
// only once the output is known, or that grows with it.
var usageFields = []struct {
	path      string
	tokenKind tokenKind
	final     bool
}{
	// Chat Completions. Embeddings have only the first two.
	{"usage.prompt_tokens", inputTokens, false},
	{"usage.total_tokens", totalTokens, true},
	{"usage.completion_tokens", outputTokens, true},
	{"usage.prompt_tokens_details.cached_tokens", cachedTokens, false},
	// Responses and Messages, and the message_delta event of the latter.
	{"usage.input_tokens", inputTokens, false},
	{"usage.output_tokens", outputTokens, true},
	{"usage.input_tokens_details.cached_tokens", cachedTokens, false},
	{"usage.cache_read_input_tokens", cacheReadTokens, false},
	{"usage.cache_creation_input_tokens", cacheWriteTokens, false},
	// The last event of a Responses stream.
	{"response.usage.input_tokens", inputTokens, false},
	{"response.usage.output_tokens", outputTokens, true},
	{"response.usage.input_tokens_details.cached_tokens", cachedTokens, false},
	// The message_start event of a Messages stream.
	{"message.usage.input_tokens", inputTokens, false},
	{"message.usage.output_tokens", outputTokens, false},
	{"message.usage.cache_read_input_tokens", cacheReadTokens, false},
	{"message.usage.cache_creation_input_tokens", cacheWriteTokens, false},
	// Gemini.
	{"usageMetadata.promptTokenCount", inputTokens, false},
	{"usageMetadata.toolUsePromptTokenCount", toolInputTokens, false},
	{"usageMetadata.candidatesTokenCount", outputTokens, false},
	{"usageMetadata.cachedContentTokenCount", cachedTokens, false},
	{"usageMetadata.totalTokenCount", totalTokens, true},
}

// bytesPerToken is the providers' rule of thumb for English text.
const bytesPerToken = 4

// A usageReader finds the token counts in a response body.
type usageReader struct {
	json        request.JSONReader
	text        textMeter
	reported    [numTokenKinds]int64
	preliminary bool // message_start reported counts before there was any output
	final       bool // a count covers the output
}

func newUsageReader() *usageReader {
	u := &usageReader{json: request.JSONReader{Many: true}}
	for _, f := range usageFields {
		u.json.Fields = append(u.json.Fields, request.WantedField{Path: f.path})
	}
	u.json.Sink = u
	return u
}

func (u *usageReader) write(part []byte) {
	u.json.Write(part)
	u.text.write(part)
}

// Field keeps the largest value, because counts are cumulative and some gateways repeat them as 0.
func (u *usageReader) Field(path int, value []byte, exact bool) {
	n, ok := ParseHits(value)
	if !ok || !exact {
		return
	}
	f := &usageFields[path]
	u.reported[f.tokenKind] = max(u.reported[f.tokenKind], int64(n))
	u.preliminary = u.preliminary || strings.HasPrefix(f.path, "message.")
	u.final = u.final || f.final
}

// count returns a variable of response.tokens. With estimate, it fills in what was not reported
// from the size of the request body and from the generated text.
func (u *usageReader) count(name string, estimate bool, requestBytes int64) int64 {
	r := &u.reported
	input := r[inputTokens] + r[cacheReadTokens] + r[cacheWriteTokens] + r[toolInputTokens]
	output := max(r[outputTokens], r[totalTokens]-input)
	if estimate {
		output = max(output, u.text.pieces, u.text.bytes/bytesPerToken)
		if input == 0 {
			input = requestBytes / bytesPerToken
		}
	}
	switch name {
	case "input":
		return input
	case "output":
		return output
	case "cached":
		return r[cachedTokens] + r[cacheReadTokens]
	}
	return input + output
}

// generatedFields are the names under which providers send generated text.
var generatedFields = []string{"content", "text", "delta", "arguments", "partial_json", "thinking", "reasoning", "reasoning_content", "refusal"}

// A textMeter measures the generated text in JSON or in a stream of JSON events, at any depth.
type textMeter struct {
	bytes  int64
	pieces int64 // each piece of a stream has at least one token

	inString  bool
	escaped   bool
	generated bool // the current or next string is the value of a generated field
	length    int  // of the current string
	start     [24]byte
}

func (m *textMeter) write(part []byte) {
	for _, c := range part {
		switch {
		case c == '\n': // no JSON string has one, so a quote in a comment of the stream ends here
			m.inString, m.escaped = false, false
		case m.inString:
			m.readString(c)
		case c == '"':
			m.inString, m.length = true, 0
		case c == ':':
			m.generated = slices.Contains(generatedFields, string(m.start[:min(m.length, len(m.start))]))
		case c == ',' || c == '{' || c == '[':
			m.generated, m.length = false, 0
		}
	}
}

func (m *textMeter) readString(c byte) {
	switch {
	case c == '\\' && !m.escaped:
		m.escaped = true
		return
	case c == '"' && !m.escaped:
		m.inString = false
		if m.generated && m.length > 0 {
			m.pieces++
		}
		return
	}
	m.escaped = false
	if m.length < len(m.start) {
		m.start[m.length] = c
	}
	m.length++
	if m.generated {
		m.bytes++
	}
}
