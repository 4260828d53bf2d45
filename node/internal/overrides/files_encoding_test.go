package overrides

import (
	"bytes"
	"encoding/json"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/transport/policy"
)

// noise returns bytes that cannot be compressed.
func noise(size int) []byte {
	text := make([]byte, size)
	rand.NewChaCha8([32]byte{}).Read(text)
	return text
}

func filesOfSize(size int) Files {
	return Files{{Name: "a.csv", Text: make([]byte, size-len("a.csv"))}}
}

func TestRelease011SeesOnlyAPlaceholderForFilesThatItCannotDecode(t *testing.T) {
	for size, isHidden := range map[int]bool{8 << 20: false, 8<<20 + 1: true} {
		files := filesOfSize(size)
		raw, err := newTable(1).Put(noon, pushOf(files...))
		if err != nil {
			t.Fatal(err)
		}
		var older struct {
			Files []struct {
				Name       string
				Text, Gzip []byte
			}
		}
		if err := json.Unmarshal(raw, &older); err != nil || len(older.Files) != 1 {
			t.Fatalf("with %d bytes, release 0.11.0 sees %d files (%v), want 1", size, len(older.Files), err)
		}
		seen := older.Files[0]
		if p, _ := policy.Parse(seen.Name, seen.Text); (seen.Gzip == nil) != isHidden || strings.Contains(seen.Name, "0.12.0") != isHidden || p != nil {
			t.Errorf("with %d bytes, release 0.11.0 sees the file %s, want an invalid placeholder: %v", size, seen.Name, isHidden)
		}
		if loss := (&Trial{Files: files}).LossAtOlderNodes(); strings.Contains(loss, "finish the upgrade") != isHidden {
			t.Errorf("with %d bytes, LossAtOlderNodes() = %q, want a refusal: %v", size, loss, isHidden)
		}
		var current Record
		if err := json.Unmarshal(raw, &current); err != nil || !current.Files.Equal(files) {
			t.Errorf("with %d bytes, this release reads the files %q (%v), want those of the push", size, current.Files.Names(), err)
		}
	}
}

func TestFilesMustFitARecordWhenTheyAreCompressed(t *testing.T) {
	for _, c := range []struct {
		what  string
		files Files
		fits  bool
	}{
		{"as much noise as release 0.11.0 takes", Files{{Name: "a", Text: noise(maxAtOlderNodes - 1)}}, true},
		{"more noise", Files{{Name: "a", Text: noise(maxAtOlderNodes)}}, false},
		{"more noise, with a small file", Files{{Name: "a", Text: noise(maxCompressed - 100_000)}, {Name: "b", Text: noise(200_000)}}, false},
		{"the most zeros", filesOfSize(MaxPolicies), true},
	} {
		if err := c.files.CheckCompressed(); (err == nil) != c.fits {
			t.Errorf("%s: CheckCompressed() = %v, want it to fit: %v", c.what, err, c.fits)
		}
		if _, err := newTable(1).Put(noon, pushOf(c.files...)); c.fits && err != nil {
			t.Errorf("%s: Put() = %v, want nil", c.what, err)
		}
	}
}

func TestAPushSharesTheUnchangedFilesOfTheRecordBefore(t *testing.T) {
	kept := File{Name: "kept.csv", Text: bytes.Repeat([]byte("k"), maxUncompressed+1)}
	x, y := newTable(1), newTable(2)
	var texts [][]byte
	for _, letter := range []string{"a", "b"} {
		changed := File{Name: "changed.csv", Text: bytes.Repeat([]byte(letter), maxUncompressed+1)}
		put(t, x, noon, pushOf(kept, changed))
		compare(t, noon, y, x)
		if got := y.Policies().Files; !got.Equal(Files{kept, changed}) {
			t.Fatalf("after the push of %q, the other member has different files", letter)
		}
		texts = append(texts, y.Policies().Files.Text(kept.Name))
	}
	if &texts[0][0] != &texts[1][0] {
		t.Error("the unchanged file was decompressed again, want the same memory")
	}
}
