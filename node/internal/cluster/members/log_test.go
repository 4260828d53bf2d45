package members

import (
	"strings"
	"testing"
)

// A probe that is in progress during a graceful stop fails. That is no reason for a warning.
func TestGossipErrorAfterCloseIsNoWarning(t *testing.T) {
	simulate(t, func(w *simulation) {
		m := w.start("n0", 0, nil)
		m.newMemberlistLog().Print("[ERR] memberlist: Failed to send ack: before")
		if err := m.Close(); err != nil {
			w.Fatal(err)
		}
		m.newMemberlistLog().Print("[ERR] memberlist: Failed to send UDP ping: use of closed network connection")
		if log := w.log.String(); !strings.Contains(log, "before") || strings.Contains(log, "closed network") {
			w.Errorf("want a warning only for the error before Close, got:\n%s", log)
		}
	})
}
