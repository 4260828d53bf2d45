package server

import (
	"bytes"
	"errors"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/node/internal/state/pushes"
	"github.com/stint-limiter/stint/node/internal/state/replica"
)

func TestAChangedHashKeyLiftsNoBlock(t *testing.T) {
	t.Parallel()
	one, other := []byte("one hash key of a cluster"), []byte("another hash key")
	block := overrides.Record{Kind: overrides.Block, Key: "api_key=sha256:1ec1c26b50d5d3c5"}
	for name, x := range map[string]struct {
		before, after []byte
		record        overrides.Record // without one, a table is pushed
		isUnnamed     bool             // as in the file of release 0.5.0
		refusal       string
	}{
		"a first key":      {after: one, record: block, refusal: "1 of the overrides and blocks"},
		"a key is dropped": {before: one, record: block, isUnnamed: true, refusal: "1 of the overrides and blocks"},
		"a pushed table":   {before: one, after: other, isUnnamed: true, refusal: "the pushed tables"},
		"the same key":     {before: one, after: one, record: block, isUnnamed: true},
		"no secret":        {after: one, record: overrides.Record{Kind: overrides.Block, Key: "user=7"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := Config{Name: "a", NoNetwork: true, Data: t.TempDir(), HashKey: x.before}
			s := start(t, c)
			var err error
			if x.record.Kind != "" {
				_, err = s.manager.Put(x.record)
			} else {
				d := s.manager.Draft(t.Context())
				d.Push(pushes.PolicyFiles{Policy: "a", Files: pushes.Files{{Name: "a.csv", Text: []byte(block.Key)}}})
				_, err = s.manager.Push(d)
			}
			if err != nil {
				t.Fatal(err)
			}
			s.Close()
			path := replica.Path(c.Data, c.Name)
			saved, err := os.ReadFile(path)
			if err == nil && x.isUnnamed {
				saved = regexp.MustCompile(`,"hash_key":"[^"]+"`).ReplaceAll(saved, nil)
				err = os.WriteFile(path, saved, 0o600)
			}
			if err != nil {
				t.Fatal(err)
			}
			c.HashKey = x.after
			if s, err = Start(c); err == nil {
				s.Close()
			}
			if x.refusal == "" {
				if err != nil {
					t.Errorf("Start = %v, want no error", err)
				}
				return
			}
			if now, _ := os.ReadFile(path); !errors.Is(err, ErrConfig) || !strings.Contains(err.Error(), x.refusal) || !bytes.Equal(now, saved) {
				t.Fatalf("Start = %v, want a refusal that names %s, and leaves the file alone", err, x.refusal)
			}
			c.HashKey = x.before
			start(t, c).Close()
		})
	}
}
