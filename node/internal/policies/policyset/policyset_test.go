package policyset

import (
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/peer"
	"github.com/stint-limiter/stint/node/internal/state"
	"github.com/stint-limiter/stint/node/internal/state/pushes"
	"github.com/stint-limiter/stint/node/internal/state/replica"
)

func shopFile(limit string) pushes.File {
	return pushes.File{Name: "shop.yaml", Text: []byte("name: shop\nkey: ip\nrules: { all: { limits: " + limit + " } }\n")}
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
	write("name: shop\nkey: ip\nrules: { all: { limits: 1/1m } }\n")
	s, err := New([]string{path}, nil, nil, nil, false, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	records := state.New(replica.Config{}, nil)
	step := func(plan func(*pushes.Draft)) {
		d := pushes.NewDraft(records.Pushes.Snapshot(), nil)
		plan(d)
		if _, err := records.Pushes.Commit(time.Now(), d); err != nil {
			t.Fatal(err)
		}
		s.Follow(records.Pushes.Snapshot)
	}
	push := func(f pushes.File) { step(func(d *pushes.Draft) { d.Push(pushes.Split(pushes.Files{f})...) }) }
	applies := func(when, limit string, push int64, refused string) {
		t.Helper()
		r, got := s.Running(), s.All()[0].Rules()[0].Limits[0].Text
		if len(s.All()) != 1 || got != limit || r.Push != push || (r.Refused == "") != (refused == "") || !strings.Contains(r.Refused, refused) {
			t.Errorf("%s: %v with %s of %+v, want %s of push %d, refused %q", when, s.Names(), got, r, limit, push, refused)
		}
	}
	bad := pushes.File{Name: "bad.yaml", Text: []byte("name: shop\nrulez: 5\n")}

	s.Follow(records.Pushes.Snapshot)
	applies("at first", "1/1m", 0, "")
	push(bad)
	applies("after a push that it cannot use", "1/1m", 0, "unknown field")
	push(shopFile("5/1m"))
	applies("after a push", "5/1m", 2, "")
	write("name: shop\nkey: ip\nrules: { all: { limits: 2/1m } }\n")
	s.Reload(t.Context())
	applies("after a reload", "5/1m", 2, "")
	push(bad)
	applies("after another push that it cannot use", "5/1m", 2, "push 3: bad.yaml")
	step(func(d *pushes.Draft) { d.UseOwnFiles([]string{"shop"}) })
	applies("after the push was taken back", "2/1m", 0, "")
}
