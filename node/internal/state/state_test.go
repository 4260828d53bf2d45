package state

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/internal/state/replica"
	"github.com/stint-limiter/stint/node/internal/state/replica/replicatest"
)

// bodies has what the records of a kind need beyond their header.
var bodies = map[string]func(*rand.Rand) map[string]any{
	"override": func(r *rand.Rand) map[string]any {
		return map[string]any{"limits": []string{fmt.Sprint(1+r.IntN(2), "/1m")}}
	},
	"push-head": func(r *rand.Rand) map[string]any {
		return map[string]any{"to": map[string]any{"step": map[string]int{"stamp": 1 + r.IntN(2)}}}
	},
}

func TestEachMergeIsIdempotentCommutativeAndAssociative(t *testing.T) {
	for _, kind := range newState(1).Kinds() {
		t.Run(kind.Name, func(t *testing.T) { replicatest.CheckMerge(t, kind, bodies[kind.Name]) })
	}
}

func TestEachKindThatSetsLimitsIsARule(t *testing.T) {
	for _, kind := range newState(1).Kinds() {
		v, err := kind.Decode([]byte("{}"))
		if _, isRule := v.(replica.Rule); err != nil || (kind.Effect == replica.SetsLimits && !isRule) {
			t.Errorf("%s decodes to %T, %v; want a replica.Rule", kind.Name, v, err)
		}
	}
}

// Nodes of different releases compare checksums, so a stored file must give the one that its release has computed.
func TestStoredFilesHaveTheirChecksums(t *testing.T) {
	paths, _ := filepath.Glob("testdata/wire/*.jsonl")
	for _, path := range paths {
		s := newState(1)
		if n, _, err := s.Load(path, time.UnixMilli(1_700_000_000_000)); n != 1 || err != nil {
			t.Fatalf("Load(%s) = %d records, %v; want one", path, n, err)
		}
		hashes, _ := os.ReadFile(strings.TrimSuffix(path, "jsonl") + "hashes.txt")
		if want := strings.Fields(string(hashes))[1]; fmt.Sprint(s.Checksum()) != want {
			t.Errorf("the checksum of %s is %d, want %s", path, s.Checksum(), want)
		}
	}
	if len(paths) == 0 {
		t.Error("there are no stored files")
	}
}

func TestAStoredOverrideKeepsOthers(t *testing.T) {
	s, now := newState(1), time.UnixMilli(1_700_000_000_000)
	if _, _, err := s.Load("testdata/wire/override.jsonl", now); err != nil {
		t.Fatal(err)
	}
	if got := s.Overrides.OfKey(now, "user=7"); len(got) != 1 || !got[0].KeepOthers || !slices.Equal(got[0].Limits, []string{"5/1m"}) {
		t.Errorf("the stored override is %+v, want only the limit 5/1m, with KeepOthers", got)
	}
}
