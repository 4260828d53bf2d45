package jwks

const (
	// MaxBytes bounds a key set, a discovery document and a file of secrets.
	MaxBytes = 1 << 20
	// MaxKeys bounds the usable keys of a set.
	MaxKeys = 100

	// minRSABits is the minimum of RFC 7518. maxRSABits bounds the CPU time of one verification.
	minRSABits, maxRSABits = 2048, 8192
)
