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
			for isAuthorized, want := range map[bool]bool{false: kind != "own", true: kind == "shared"} {
				if got := IsShared(header.Values, isAuthorized); got != want {
					t.Errorf("IsShared(%v, %t) = %t, want %t", header, isAuthorized, got, want)
				}
			}
		}
	}
	if header := (http.Header{"Cache-Control": {"public", "no-store"}}); IsShared(header.Values, false) {
		t.Errorf("IsShared(%v) = true, want false", header)
	}
}
