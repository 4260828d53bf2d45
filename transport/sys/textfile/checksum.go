package textfile

import (
	"hash/maphash"
	"io"
	"os"
)

var checksumSeed = maphash.MakeSeed()

// Checksum identifies the content of a file within this process. Its seed is random, so nobody can choose two
// files with the same result. It takes a fraction of the time of SHA-256.
func Checksum(src []byte) uint64 { return maphash.Bytes(checksumSeed, src) }

// ChecksumAt returns the [Checksum] of what [ReadAtMost] returns, without holding the file in memory.
func ChecksumAt(path string, maxBytes int64) (uint64, error) {
	f, err := os.Open(path)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	var h maphash.Hash
	h.SetSeed(checksumSeed)
	_, err = io.Copy(&h, io.LimitReader(f, maxBytes+1))
	return h.Sum64(), err
}
