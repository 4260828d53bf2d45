package bucket

import "testing"

func TestOnlyOperationsThatAskCanBeDenied(t *testing.T) {
	for op, want := range map[Op]struct {
		name string
		asks bool
	}{
		Ask: {"ask", true}, Once: {"once", true}, Reserve: {"reserve", true},
		Charge: {"charge", false}, Settle: {"settle", false}, Renew: {"renew", false}, Undo: {"undo", false},
		opCount: {"unknown", false},
	} {
		if op.String() != want.name || op.Asks() != want.asks {
			t.Errorf("operation %d is %q and Asks() = %v, want %+v", op, op, op.Asks(), want)
		}
	}
}

func TestReplacedTellsNoHitsFromNothingToSettle(t *testing.T) {
	if hits, ok := (&Outcome{}).Replaced(); ok {
		t.Errorf("Replaced() of an empty outcome = %d, true; want false", hits)
	}
	if hits, ok := (&Outcome{Receipt: 1}).Replaced(); hits != 0 || !ok {
		t.Errorf("Replaced() = %d, %v; want 0, true", hits, ok)
	}
}
