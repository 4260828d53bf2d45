package textfile

import (
	"bytes"
	"io"
	"os"
)

// ReadAtMost reads at most maxBytes+1 bytes, so that an oversized file is detected whatever size the
// system reports.
func ReadAtMost(path string, maxBytes int64) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	var text bytes.Buffer
	if info, err := f.Stat(); err == nil { // a buffer that grows would take several times the size of a large table
		text.Grow(int(min(max(info.Size(), 0), maxBytes)) + 2*bytes.MinRead)
	}
	_, err = text.ReadFrom(io.LimitReader(f, maxBytes+1))
	return text.Bytes(), err
}
