package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestSettingsSyntaxErrorsNameTheLine(t *testing.T) {
	for name, second := range map[string]string{
		"unclosed quote":   `name: "n1`,
		"unclosed bracket": "join: [n1, n2",
		"missing colon":    "name",
		"duplicate":        "port: 7071",
		"tab":              "\tname: n1",
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "stint.yaml")
			if err := os.WriteFile(path, []byte("port: 7070\n"+second+"\ncopies: 1\n"), 0o600); err != nil {
				t.Fatal(err)
			}
			if _, err := readSettings(path); err == nil || !strings.Contains(err.Error(), "line 2: ") {
				t.Errorf("readSettings() = %v, want an error on line 2", err)
			}
		})
	}
}
