package cli

import (
	"os"
	"path/filepath"
	"testing"
)

// A key is the same however an editor saved it. A binary key is unchanged.
func TestKeysSavedByWindows(t *testing.T) {
	const key = "yy/nYhzsUMCdeTFKQD3X4N9j"
	wide := "\xff\xfe"
	for _, c := range key {
		wide += string([]byte{byte(c), 0})
	}
	random := "\xff\xfe\x01\x02\x03\x04\x05\x06\x07\x08\x09\x10\x11\x12\x13\x14\x15\x16"
	for saved, want := range map[string]string{key + "\r\n": key, "\ufeff" + key: key, wide: key, random: random} {
		path := filepath.Join(t.TempDir(), "key")
		if err := os.WriteFile(path, []byte(saved), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := ReadKey("hash-key-file", path); err != nil || string(got) != want {
			t.Errorf("ReadKey() of %q = %q, %v; want %q", saved, got, err, want)
		}
	}
}
