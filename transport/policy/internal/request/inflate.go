package request

import (
	"bytes"
	"compress/flate"
	"compress/gzip"
	"compress/zlib"
	"errors"
	"io"
	"slices"
	"strings"
	"unicode/utf8"
)

// This file inflates bodies while they are read. How much of the text is read is limited by
// body.limit and by the size on the wire, so a caller pays for the work with its own bandwidth.

const (
	// A body may inflate to freeInflation bytes plus maxInflation times its compressed size. JSON
	// and text usually compress by a factor of 3 to 20, and deflate can reach 1,000.
	freeInflation = 64 << 10
	maxInflation  = 50
)

var errInflation = errors.New("policy: the request body is compressed too highly")

// A boundedText fails when the text outgrows the whole compressed body. It reads ahead in that body
// to find out, so the result does not depend on how the body arrives.
type boundedText struct {
	text       io.Reader
	raw        io.Reader // a reader of its own
	read, wire int64     // bytes from text and from raw
}

func (t *boundedText) Read(p []byte) (int, error) {
	n, err := t.text.Read(p)
	t.read += int64(n)
	needed := (t.read - freeInflation + maxInflation - 1) / maxInflation
	if needed > t.wire {
		more, _ := io.CopyN(io.Discard, t.raw, needed-t.wire)
		t.wire += more
	}
	if needed > t.wire {
		return 0, errInflation
	}
	return n, err
}

// unsupportedEncodings are names in Content-Encoding that some applications can inflate, but the limiter
// cannot.
var unsupportedEncodings = []string{"br", "zstd", "compress", "x-compress", "lzma", "xz", "bzip2", "x-bzip2", "snappy", "x-snappy-framed", "lz4"}

// inflate makes b.in the text of the body. It returns false if the body cannot be inflated, but an
// application may do it. A body is often not what Content-Encoding says: then applications refuse
// it, or take it as it is.
func (b *body) inflate(r *Request, encoding string) bool {
	deflated := false
	for word := range strings.SplitSeq(encoding, ",") {
		word = strings.ToLower(strings.Trim(word, " \t"))
		if slices.Contains(unsupportedEncodings, word) {
			return false
		}
		deflated = deflated || word == "deflate"
	}
	begin, _ := b.in.Peek(3)
	var text func(compressed io.Reader) (io.Reader, error)
	if isGzip(begin) {
		text = func(compressed io.Reader) (io.Reader, error) { return gzip.NewReader(compressed) }
	} else if deflated {
		text = b.undeflate(r)
	}
	if text == nil {
		return true
	}
	raw := io.TeeReader(b.openRaw(r), &b.outer)
	in, err := text(raw)
	b.isCompressed = true
	b.in.Reset(&inflated{&boundedText{text: in, raw: b.openRaw(r)}, raw})
	return err == nil
}

// An inflated body is read to the end, also behind the compressed part.
type inflated struct{ text, raw io.Reader }

func (i *inflated) Read(p []byte) (int, error) {
	n, err := i.text.Read(p)
	if err == io.EOF {
		if _, behind := io.Copy(io.Discard, i.raw); behind != nil {
			err = behind
		}
	}
	return n, err
}

func isGzip(b []byte) bool { return len(b) > 2 && b[0] == 0x1f && b[1] == 0x8b }

// undeflate returns what reads HTTP's deflate, which is zlib's format. Some clients leave out its
// header. It returns nil if neither reads the body.
func (b *body) undeflate(r *Request) func(io.Reader) (io.Reader, error) {
	for _, text := range []func(io.Reader) (io.Reader, error){
		func(compressed io.Reader) (io.Reader, error) { return zlib.NewReader(compressed) },
		func(compressed io.Reader) (io.Reader, error) { return flate.NewReader(compressed), nil },
	} {
		if in, err := text(b.openRaw(r)); err == nil {
			in = &boundedText{text: in, raw: b.openRaw(r)}
			_, err = io.Copy(io.Discard, io.LimitReader(in, b.limit))
			if err == nil || err == errInflation {
				return text
			}
		}
	}
	return nil
}

// readCharset reports whether a character set is UTF-8, or at least agrees with it in ASCII (latin).
func readCharset(name string) (latin, ok bool) {
	switch strings.ToLower(name) {
	case "", "utf-8", "utf8", "us-ascii", "ascii":
		return false, true
	case "iso-8859-1", "iso8859-1", "latin1", "latin-1", "iso-8859-15", "windows-1252", "cp1252":
		return true, true
	}
	return false, false
}

// isUTF16Or32 reports whether a text that begins so is JSON in UTF-16 or UTF-32. Some applications find
// that out by the zeros.
func isUTF16Or32(b []byte) bool {
	if len(b) < 2 {
		return false
	}
	begins := func(c byte) bool { return c == '{' || c == ' ' || c == '\t' || c == '\n' || c == '\r' }
	switch {
	case b[0] == 0xff && b[1] == 0xfe, b[0] == 0xfe && b[1] == 0xff:
		return true
	case b[0] == 0 && b[1] == 0:
		return len(b) >= 8 && ((b[2] == 0 && begins(b[3]) && b[4] == 0) || (b[2] == 0xfe && b[3] == 0xff))
	}
	return (b[0] == 0 && begins(b[1])) || (b[1] == 0 && begins(b[0]))
}

// A plainReader finds out whether a text can be JSON or a urlencoded form: it is neither binary nor
// begins with a boundary. It comes in pieces of any size.
type plainReader struct {
	begin   []byte // two bytes
	cut     []byte // the beginning of a character
	invalid bool
}

func (r *plainReader) write(piece []byte) {
	if missing := 2 - len(r.begin); missing > 0 {
		text := piece
		if len(r.begin) == 0 {
			text = bytes.TrimLeft(piece, " \t\r\n")
		}
		r.begin = append(r.begin, text[:min(missing, len(text))]...)
		r.invalid = r.invalid || string(r.begin) == "--"
	}
	for piece = append(r.cut, piece...); !r.invalid && utf8.FullRune(piece); {
		c, size := utf8.DecodeRune(piece)
		r.invalid = (c == utf8.RuneError && size == 1) || (isControl(c) && c != '\r' && c != '\n')
		piece = piece[size:]
	}
	r.cut = append(r.cut[:0], piece[:min(len(piece), utf8.UTFMax)]...)
}

func (r *plainReader) isComplete() bool { return !r.invalid && len(r.cut) == 0 }
