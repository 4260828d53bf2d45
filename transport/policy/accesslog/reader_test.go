package accesslog

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"golang.org/x/text/encoding/unicode"
)

func common(at time.Time, path string) string {
	return fmt.Sprintf("203.0.113.9 - - [%s] \"GET %s HTTP/1.1\" 200 5\n", at.Format("02/Jan/2006:15:04:05 -0700"), path)
}

func zipped(t *testing.T, text string) string {
	t.Helper()
	var b bytes.Buffer
	z := gzip.NewWriter(&b)
	if _, err := io.WriteString(z, text); err != nil {
		t.Fatal(err)
	}
	if err := z.Close(); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

var noon = time.Date(2026, 12, 20, 12, 0, 0, 0, time.UTC)

// Compression and encoding do not change a log's entries.
func TestDecode(t *testing.T) {
	text := common(noon, "/a") + "\n# a comment\n" + common(noon, "/ä")
	want := read(t, text, "")
	if !strings.Contains(want, "/a 200\n") || !strings.Contains(want, "/ä 200") {
		t.Fatal(want)
	}
	little, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(text)
	if err != nil {
		t.Fatal(err)
	}
	big, err := unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM).NewEncoder().String(text)
	if err != nil {
		t.Fatal(err)
	}
	for name, saved := range map[string]string{
		"gzip": zipped(t, text), "gzip in two parts": zipped(t, text[:20]) + zipped(t, text[20:]), "gzip twice": zipped(t, zipped(t, text)),
		"a byte-order mark": "\ufeff" + text, "UTF-16": little, "UTF-16 without a mark": big,
		"Windows": strings.ReplaceAll(text, "\n", "\r\n"), "carriage returns": strings.ReplaceAll(text, "\n", "\r"), "no last line end": strings.TrimSpace(text),
	} {
		if got := read(t, saved, ""); got != want {
			t.Errorf("%s:\n%s, want\n%s", name, got, want)
		}
	}
	for name, magic := range map[string]string{"zstdcat": "\x28\xb5\x2f\xfd1234", "xzcat": "\xfd7zXZ\x001234", "unzip": "PK\x03\x041234"} {
		if _, err := Open("log", strings.NewReader(magic), Form{}); err == nil || !strings.Contains(err.Error(), name) {
			t.Errorf("Open(%s file) = %v, want an error that names the compression", name, err)
		}
	}
}

func TestNestedCompressionIsBounded(t *testing.T) {
	text := common(time.Now(), "/")
	for range maxGzipLayers + 1 {
		text = zipped(t, text)
	}
	if _, err := Open("access.log", strings.NewReader(text), Form{}); err == nil || !strings.Contains(err.Error(), "more than 3 nested layers") {
		t.Errorf("Open() = %v, want an error about nested layers", err)
	}
}

func TestLongLine(t *testing.T) {
	text := common(noon, "/a") + strings.Repeat("x", 3*MaxLine) + "\n" + common(noon, "/b")
	if got := read(t, text, ""); !strings.Contains(got, "/a 200\nlog:2: the line is longer than 1048576 bytes\n") || !strings.HasSuffix(got, "/b 200") {
		t.Errorf("read() = %q, want an error for line 2 between two entries", got[:min(len(got), 300)])
	}
	cut := zipped(t, strings.Repeat(common(noon, "/a"), 100))
	l, err := Open("log", strings.NewReader(cut[:len(cut)-9]), Form{})
	if err != nil {
		t.Fatal(err)
	}
	for err == nil {
		_, err = l.Next()
	}
	if !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("a file that is cut: %v", err)
	}
}

func TestClock(t *testing.T) {
	var c clock
	at := func(logged, want time.Duration) {
		t.Helper()
		if got := c.at(noon.Add(logged)).Sub(noon); got != want {
			t.Fatalf("a line of %v counts at %v, want %v", logged, got, want)
		}
	}
	at(0, 0)
	at(5*time.Second, 5*time.Second)
	at(3*time.Second, 5*time.Second) // the request took longer
	at(-time.Hour, 5*time.Second)    // so did this one
	at(6*time.Second, 6*time.Second)
	for range stepLines { // the clock is set back by an hour
		at(6*time.Second-time.Hour, 6*time.Second)
	}
	at(10*time.Second-time.Hour, 10*time.Second)
	at(9*time.Second-time.Hour, 10*time.Second)
	at(30*time.Minute-time.Hour, 30*time.Minute)
	if c.steps != 1 || c.stepped != time.Hour {
		t.Errorf("the clock stepped %d times by %v, want once by 1h", c.steps, c.stepped)
	}
	at(2*time.Hour, 2*time.Hour) // it is right again
	at(2*time.Hour+time.Second, 2*time.Hour+time.Second)
}

// Rotated logs are read in chronological order, and those of two servers are interleaved.
func TestMerge(t *testing.T) {
	texts := []string{
		common(noon.Add(3*time.Hour), "/5") + common(noon.Add(4*time.Hour), "/6"),
		"nonsense\n" + common(noon, "/1") + common(noon.Add(time.Hour), "/3"),
		"",
		common(noon.Add(time.Minute), "/2") + common(noon.Add(2*time.Hour), "/4"),
	}
	var logs []Log
	opened := 0
	for i, text := range texts {
		logs = append(logs, Log{Name: fmt.Sprint("log", i), Once: i == 2, Open: func() (io.ReadCloser, error) {
			opened++
			return &closer{strings.NewReader(text), &opened}, nil
		}})
	}
	m, err := Merge(Form{}, logs)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for {
		e, err := m.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if u := (*Unread)(nil); errors.As(err, &u) {
			got = append(got, u.Error())
			continue
		}
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, e.URI)
	}
	if want := "[log1:1: the line matches no known log format /1 /2 /3 /4 /5 /6]"; fmt.Sprint(got) != want {
		t.Errorf("%v, want %s", got, want)
	}
	if err := m.Close(); err != nil || opened != 0 {
		t.Errorf("%d logs are still open, %v", opened, err)
	}
}

type closer struct {
	io.Reader
	open *int
}

func (c *closer) Close() error { *c.open--; return nil }
