package cost

import "github.com/stint-limiter/stint/transport/internal/engine/request"

// A savedUsage is a usageReader in a SavedReader.
type savedUsage struct {
	JSON request.JSONProgress `json:"json,omitzero"`
	// Reported is by tokenKind, so a new kind must come last.
	Reported    []int64   `json:"reported"`
	Preliminary bool      `json:"preliminary,omitempty"`
	Final       bool      `json:"final,omitempty"`
	Text        savedText `json:"text,omitzero"`
}

// A savedText is a textMeter.
type savedText struct {
	Bytes     int64  `json:"bytes,omitempty"`
	Pieces    int64  `json:"pieces,omitempty"`
	InString  bool   `json:"in_string,omitempty"`
	Escaped   bool   `json:"escaped,omitempty"`
	Generated bool   `json:"generated,omitempty"`
	Length    uint   `json:"length,omitempty"`
	Start     []byte `json:"start,omitempty"`
}

func (u *usageReader) save() *savedUsage {
	m := &u.text
	return &savedUsage{
		JSON: u.json.Progress(), Reported: u.reported[:], Preliminary: u.preliminary, Final: u.final,
		Text: savedText{m.bytes, m.pieces, m.inString, m.escaped, m.generated, uint(m.length), m.start[:min(m.length, len(m.start))]},
	}
}

func (u *usageReader) restore(s *savedUsage) error {
	copy(u.reported[:], s.Reported)
	u.preliminary, u.final = s.Preliminary, s.Final
	t := &s.Text
	u.text = textMeter{bytes: t.Bytes, pieces: t.Pieces, inString: t.InString, escaped: t.Escaped, generated: t.Generated}
	u.text.length = int(min(t.Length, 1<<30))
	copy(u.text.start[:], t.Start)
	return u.json.Continue(&s.JSON)
}
