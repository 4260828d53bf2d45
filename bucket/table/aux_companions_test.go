package table

import "testing"

// The IDs are in snapshots, and other releases look for them.
func TestTheIDsOfCompanionsAreStable(t *testing.T) {
	counterID := ID{Key: 7, Entry: 60_000<<hashBits | 5}
	for name, c := range map[string]struct {
		kind companion
		want uint64
	}{
		"violations":           {companionViolations, 0x75cd787ffb42afc3},
		"shadow violations":    {companionShadowViolations, 0x75cd787ff8816c00},
		"exceeded size":        {companionExceeded, 0x75cd787ffee70a66},
		"shadow exceeded size": {companionShadowExceeded, 0x75cd787ffd24c9a5},
		"last attempt":         {companionLastAttempt, 0x75cd787ffaa34e22},
		"pending violation":    {companionPendingViolation, 0x75cd787ff9907d11},
		"reset":                {companionReset, 0x75cd787f0b42afc3},
		"refunds":              {companionRefunded, 0x75cd787f09907d11},
	} {
		if got, want := c.kind.of(counterID), (ID{Key: 7, Entry: c.want}); got != want {
			t.Errorf("the ID of the %s is %#x, want %#x", name, got, want)
		}
	}
}
