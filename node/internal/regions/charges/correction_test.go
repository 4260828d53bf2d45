package charges

import (
	"bytes"
	"testing"

	"github.com/stint-limiter/stint/bucket"
)

// Released regions send a correction as the hits of a limit whose text has a prefix.
func TestACorrectionIsNoHitsExceptInAMessage(t *testing.T) {
	const text = "1000/1d"
	limit, err := bucket.Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	for _, amount := range []int64{7, -7} {
		hits := Block{Charges: []Charge{{Limit: limit, Hits: amount}}}
		message := bytes.Replace(hits.Encode(), []byte("\x07"+text), []byte("\x10refunded "+text), 1)
		want := Charge{Limit: limit, Correction: amount}

		b, err := Decode(message)
		if err != nil || len(b.Charges) != 1 || b.Charges[0] != want {
			t.Fatalf("Decode(%q) = %+v, %v; want the charge %+v", message, b, err, want)
		}
		if got := b.Encode(); !bytes.Equal(got, message) {
			t.Errorf("Encode(%+v) = %q, want %q", want, got, message)
		}
		if sums := SumsOf(b.Charges, 0); len(sums) != 1 || sums[0].refunded != amount || sums[0].hits != 0 {
			t.Errorf("SumsOf(%+v) = %+v, want %d refunded and no hits", want, sums, amount)
		}
		b.Acknowledge(&Result{Receipt: 1})
		if !b.Charges[0].isEmpty() {
			t.Errorf("an acknowledged correction is %+v, want it empty", b.Charges[0])
		}
	}
}
