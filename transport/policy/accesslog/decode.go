package accesslog

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"

	"golang.org/x/text/encoding/unicode"
)

// This file turns a log file into UTF-8 text. It decompresses gzip and decodes UTF-16, which
// Windows writes.

// unsupportedCompression lists the magic bytes of formats that are not decompressed here, each with
// a command that can do it.
var unsupportedCompression = []struct{ magic, name, command string }{
	{"\x28\xb5\x2f\xfd", "zstd", "zstdcat"},
	{"\xfd7zXZ\x00", "xz", "xzcat"},
	{"BZh", "bzip2", "bzcat"},
	{"PK\x03\x04", "ZIP archive", "unzip -p"},
}

// maxGzipLayers bounds nested compression, because some files decompress to themselves.
const maxGzipLayers = 3

// decode returns the text of a stream. It detects the encoding from the first bytes, not from the
// file name.
func decode(r io.Reader) (*bufio.Reader, error) { return decompress(r, maxGzipLayers) }

// decompress is decode with a limit on the remaining layers of gzip.
func decompress(r io.Reader, times int) (*bufio.Reader, error) {
	b := bufio.NewReaderSize(r, 64<<10)
	start, err := b.Peek(8)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	if bytes.HasPrefix(start, []byte("\x1f\x8b")) {
		if times == 0 {
			return nil, fmt.Errorf("the file has more than %d nested layers of gzip compression", maxGzipLayers)
		}
		z, err := gzip.NewReader(b)
		if err != nil {
			return nil, fmt.Errorf("decompress gzip: %w", err)
		}
		return decompress(z, times-1)
	}
	for _, p := range unsupportedCompression {
		if bytes.HasPrefix(start, []byte(p.magic)) {
			return nil, fmt.Errorf("unsupported compression (%s); decompress it first: %s FILE | stint policy replay POLICY -", p.name, p.command)
		}
	}
	text, err := io.Reader(b), error(nil)
	switch {
	case bytes.HasPrefix(start, []byte("\xef\xbb\xbf")):
		_, err = b.Discard(3)
	case bytes.HasPrefix(start, []byte("\xff\xfe")), len(start) > 3 && start[0] != 0 && start[1] == 0 && start[3] == 0:
		text = unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewDecoder().Reader(b)
	case bytes.HasPrefix(start, []byte("\xfe\xff")), len(start) > 3 && start[0] == 0 && start[1] != 0 && start[2] == 0:
		text = unicode.UTF16(unicode.BigEndian, unicode.UseBOM).NewDecoder().Reader(b)
	}
	return bufio.NewReaderSize(text, MaxLine), err
}
