package policyset

import (
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/node/internal/cluster/peer"
	"github.com/stint-limiter/stint/node/internal/overrides"
)

func shopFile(limit string) overrides.File {
	return overrides.File{Name: "shop.yaml", Text: []byte("name: shop\nkey: ip\nrules: { all: { limits: " + limit + " } }\n")}
}

// A subscriber gets the digests of the active policies at once, and after each successful reload.
func TestSubscribe(t *testing.T) {
	const text = "name: shop\nkey: ip\nrules: { all: { limits: 5/1m } }\n"
	path := filepath.Join(t.TempDir(), "shop.yaml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	s, err := New([]string{path}, nil, nil, nil, false, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	s.Reload(t.Context()) // before there is a node
	var told [][]peer.PolicyDigest
	s.Subscribe(func(list []peer.PolicyDigest) { told = append(told, list) })
	for _, text := range []string{"# the same\n" + text, text + "  more: ", text + "count_denied: true\n"} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		s.Reload(t.Context())
	}
	if len(told) != 3 || len(told[0]) != 1 || told[0][0].Name != "shop" || !slices.Equal(told[0], told[1]) || slices.Equal(told[1], told[2]) {
		t.Errorf("digests = %v; want three for shop, of which only the last differs", told)
	}
}

// Pushed policies replace the local files until they are removed. If the node cannot load them, it
// keeps the active ones.
func TestPushedPoliciesReplaceLocalFiles(t *testing.T) {
	path := filepath.Join(t.TempDir(), "own.yaml")
	write := func(text string) {
		t.Helper()
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("name: own\nkey: ip\nrules: { all: { limits: 5/1m } }\n")
	s, err := New([]string{path}, nil, nil, nil, false, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	follow := func(r *overrides.Record) { s.Follow(func() *overrides.Record { return r }) }
	inForce := func(when, policy string, push int64, refused string) {
		t.Helper()
		r := s.Running()
		if names := s.Names(); len(names) != 1 || names[0] != policy || r.Push != push || (r.Refused == "") != (refused == "") || !strings.Contains(r.Refused, refused) {
			t.Errorf("%s: %v of %+v, want %s of push %d, refused %q", when, names, r, policy, push, refused)
		}
	}
	bad := overrides.File{Name: "bad.yaml", Text: []byte("name: bad\nrulez: 5\n")}

	follow(nil)
	inForce("at first", "own", 0, "")
	follow(&overrides.Record{Push: 1, Files: []overrides.File{bad}})
	inForce("after a push that it cannot use", "own", 0, "unknown field")
	follow(&overrides.Record{Push: 2, Files: []overrides.File{shopFile("5/1m")}})
	inForce("after a push", "shop", 2, "")
	write("name: newer\nkey: ip\nrules: { all: { limits: 5/1m } }\n")
	s.Reload(t.Context())
	inForce("after a reload", "shop", 2, "")
	follow(&overrides.Record{Push: 3, Files: []overrides.File{bad}})
	inForce("after another push that it cannot use", "shop", 2, "push 3: bad.yaml")
	follow(&overrides.Record{Push: 3, Removed: true})
	inForce("after the push was taken back", "newer", 0, "")
}
