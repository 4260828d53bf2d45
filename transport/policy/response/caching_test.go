package response

import (
	"encoding/json"
	"net/http"
	"os"
	"testing"
)

func TestIsShared(t *testing.T) {
	text, err := os.ReadFile("../../client/testdata/caching.json")
	if err != nil {
		t.Fatal(err)
	}
	var cases map[string][]map[string]string
	if err := json.Unmarshal(text, &cases); err != nil {
		t.Fatal(err)
	}
	for kind, responses := range cases {
		for _, fields := range responses {
			header := http.Header{}
			for name, value := range fields {
				header.Set(name, value)
			}
			if got, want := IsShared(header.Values), kind == "shared"; got != want {
				t.Errorf("IsShared(%v) = %t, want %t", header, got, want)
			}
		}
	}
	if header := (http.Header{"Cache-Control": {"public", "no-store"}}); IsShared(header.Values) {
		t.Errorf("IsShared(%v) = true, want false", header)
	}
}
