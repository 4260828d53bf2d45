package jwt

// A Result is the outcome of verifying a token.
type Result uint8

const (
	// None means that the request has no token.
	None Result = iota
	Valid

	// These tokens are invalid, so an API rejects them too.

	Malformed
	Unsigned
	WrongIssuer
	WrongAudience
	Expired
	NotYetValid
	WrongAlgorithm
	BadSignature

	// These tokens may be valid.

	Unreadable
	UnknownKey
	NoKeys
	Throttled

	// NumResults is the number of results.
	NumResults
)

var results = [NumResults]struct{ label, reason string }{
	None:           {"none", "the request has no token"},
	Valid:          {"valid", "its claims apply"},
	Malformed:      {"malformed", "it is not a JWT"},
	Unsigned:       {"unsigned", "it has no signature"},
	WrongIssuer:    {"wrong-issuer", "its iss is not an issuer of the policy"},
	WrongAudience:  {"wrong-audience", "its aud is not an audience of the policy"},
	Expired:        {"expired", "its exp has passed"},
	NotYetValid:    {"not-yet-valid", "its nbf is in the future"},
	WrongAlgorithm: {"wrong-algorithm", "its alg is not the algorithm of the key"},
	BadSignature:   {"bad-signature", "its signature does not match"},
	Unreadable:     {"unreadable", "the request has conflicting tokens, or one over 32 KiB"},
	UnknownKey:     {"unknown-key", "its kid is not among the issuer's keys"},
	NoKeys:         {"no-keys", "the issuer's keys are not loaded"},
	Throttled:      {"throttled", "invalid signatures have exhausted the CPU budget for verification"},
}

// String returns the result's label in metrics.
func (r Result) String() string { return results[r].label }

// Reason explains the result in a clause about the token.
func (r Result) Reason() string { return results[r].reason }

// IsUndetermined reports whether the token could not be verified, so that the API may accept it.
func (r Result) IsUndetermined() bool { return r >= Unreadable }
