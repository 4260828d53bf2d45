package bucket

import (
	"slices"
	"testing"
)

func TestAResetChangesNoDurationOfALockout(t *testing.T) {
	for _, durations := range []string{"1s", "15m", "2m/1h", "2m/1h/3d", "1s/2s/3s/4s", "90s/1h/1d/365d"} {
		plain, _ := Parse("5/1d lockout=" + durations)
		text := "5/1d lockout=" + durations + "+reset"
		l, err := Parse(text)
		if err != nil || !l.Valid() || l.String() != text || !l.Lockout.Resets() || plain.Lockout.Resets() {
			t.Errorf("Parse(%q) = %v, %v; want a valid limit that resets, unlike %v", text, l, err, plain)
		}
		got, want := l.Lockout, plain.Lockout
		if got.WithoutReset() != want || !slices.Equal(got.Durations(), want.Durations()) || got.Memory() != want.Memory() || got.After(2) != want.After(2) {
			t.Errorf("%s has the durations %v, want %v", text, got.Durations(), want.Durations())
		}
	}
}
