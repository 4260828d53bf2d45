package policy

import "slices"

// CountsTokens reports whether a cost depends on the token counts of an AI response. Those come at
// the end of a stream, so the integration should read the response to its end even if the client
// disconnects, and call [Work.Received].
func (w *Work) CountsTokens() bool {
	return slices.ContainsFunc(w.reservations, func(t reservation) bool { return t.costReader.CountsTokens() })
}

// Received records the size of the request body, from which input tokens are estimated if the
// response does not report them.
func (w *Work) Received(bytes int64) {
	for i := range w.reservations {
		if a := w.reservations[i].costReader; a != nil {
			a.RequestBytes = bytes
		}
	}
}

// Interrupted records that the response body ended early. A cost in the part that was read is then
// only a lower bound.
func (w *Work) Interrupted() {
	for i := range w.reservations {
		if a := w.reservations[i].costReader; a != nil {
			a.Interrupted = true
		}
	}
}
