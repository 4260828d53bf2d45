package wire

import (
	"strings"

	"github.com/stint-limiter/stint/transport"
)

// ModesHeader has the failure_mode and the on_split of rules that a client applies itself, as one [ModeDigit] for
// each check.
const ModesHeader = "Stint-Modes"

const (
	modeDigits = "0123456789ab"
	onSplits   = int(transport.SplitDeny) + 1
)

// A ModeDigit is a check's character in [ModesHeader].
type ModeDigit byte

// DigitOf returns the digit of a failure mode and an on_split. That of the defaults is '0'.
func DigitOf(mode transport.Mode, onSplit transport.OnSplit) ModeDigit {
	return ModeDigit(modeDigits[int(mode)*onSplits+int(onSplit)])
}

// Modes is the inverse of [DigitOf]. An unknown digit stands for the defaults.
func (d ModeDigit) Modes() (transport.Mode, transport.OnSplit) {
	n := max(strings.IndexByte(modeDigits, byte(d)), 0)
	return transport.Mode(n / onSplits), transport.OnSplit(n % onSplits)
}
