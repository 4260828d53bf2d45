package pushes

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/node/internal/state/replica"
)

func TestInvalidFilesAreRefused(t *testing.T) {
	many := make(Files, maxFiles+1)
	for i := range many {
		many[i].Name = fmt.Sprint(i, ".yaml")
	}
	for want, d := range map[string]*Draft{
		"no policy files":            {},
		"the maximum is 100":         {Files: many},
		"the maximum is 33554432":    {Files: Files{{Name: "a.yaml", Text: make([]byte, MaxPolicies-5)}}},
		"duplicate policy file name": {Files: Files{{Name: "a.yaml"}, {Name: "a.yaml"}}},
		`"": want a name`:            {Files: Files{{}}},
		`"../a.yaml": want a name`:   {Files: Files{{Name: "../a.yaml"}}},
		`"..\\a.yaml": want a name`:  {Files: Files{{Name: `..\a.yaml`}}},
		`".profile": want a name`:    {Files: Files{{Name: ".profile"}}},
		`"a\x1b[2J": want a name`:    {Files: Files{{Name: "a\x1b[2J"}}},
		`aaaaaaaaaa": want a name`:   {Files: Files{{Name: strings.Repeat("a", maxFileName+1)}}},
		"the maximum is 256":         {Files: many[:1], Reason: strings.Repeat("r", 300)},
	} {
		if err := d.Valid(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Valid() = %v, want %q", err, want)
		}
	}
}

func pushingFiles(policies ...PolicyFiles) func(*Draft) error {
	return func(d *Draft) error {
		d.Push(policies...)
		return nil
	}
}

func TestAllPushedFilesMustFitWhenTheyAreCompressed(t *testing.T) {
	m := newMember(t, 1)
	m.must(pushingFiles(PolicyFiles{"shop", Files{{Name: "a", Text: noise(0, maxCompressed-1)}}}))
	if _, err := m.try(pushing("cms", "one more")); err == nil || !strings.Contains(err.Error(), "compressed") {
		t.Errorf("a push beside the largest = %v, want an error about the compressed size", err)
	}
}

// Two policies share the largest table. Their step fits one message, reaches a member by a sync, and survives a save.
func TestTheLargestPush(t *testing.T) {
	table := File{Name: "a.csv", Text: append(noise(0, maxCompressed-100_000), make([]byte, MaxPolicies-maxCompressed)...)}
	m, peer, restarted := newMember(t, 1), newMember(t, 2), newMember(t, 3)
	entries := m.must(pushingFiles(PolicyFiles{"cms", Files{{Name: "cms.yaml"}, table}}, PolicyFiles{"shop", Files{{Name: "shop.yaml"}, table}}))
	if message, _ := json.Marshal(replica.Push(replica.Raws(entries)...)); len(message) > replica.MaxRecord {
		t.Errorf("the step takes %d bytes, want at most %d", len(message), replica.MaxRecord)
	}
	peer.meet(m)
	path := replica.Path(t.TempDir(), "n0")
	if err := m.store.Save(path, noon); err != nil {
		t.Fatal(err)
	}
	if _, _, err := restarted.store.Load(path, noon); err != nil {
		t.Fatal(err)
	}
	for name, there := range map[string]*member{"the other member": peer, "the disk": restarted} {
		if files, err := there.Snapshot().FilesOf(there.Snapshot().Of("shop")); !bytes.Equal(files.Text("a.csv"), table.Text) {
			t.Errorf("%s lacks the table: %v", name, err)
		}
	}
}

// A short message can have many files that decompress to a large size. Their total is bounded.
func TestDecompressedFilesAreBounded(t *testing.T) {
	half := Files{{Name: "a.csv", Text: make([]byte, MaxPolicies/2)}}
	half.pack()
	for files, isReadable := range map[int]bool{2: true, 3: false} {
		raw, _ := json.Marshal(slices.Repeat(half, files))
		if err := json.Unmarshal(raw, new(Files)); (err == nil) != isReadable {
			t.Errorf("%d files of half the bound: %v; want an error only above the bound", files, err)
		}
	}
}

func TestEachPolicyKeepsItsOwnFiles(t *testing.T) {
	policyWith := func(name, rows string) PolicyFiles {
		return Split(Files{{Name: name + ".yaml", Text: []byte("name: " + name + "\ntables: { t: t.csv }")}, {Name: "t.csv", Text: []byte(rows)}})[0]
	}
	policies := []PolicyFiles{policyWith("a", "shared"), policyWith("b", "shared"), policyWith("c", "its own")}
	all := Flatten(policies)
	if got, want := all.Names(), []string{"a.yaml", "t.csv", "b.yaml", "c/c.yaml", "c/t.csv"}; !slices.Equal(got, want) {
		t.Errorf("Flatten() has the files %q, want %q", got, want)
	}
	isSame := func(a, b PolicyFiles) bool {
		return a.Policy == b.Policy && slices.EqualFunc(a.Files, b.Files, File.equal)
	}
	if got := Split(all); !slices.EqualFunc(got, policies, isSame) {
		t.Errorf("Split() = %+v, want %+v", got, policies)
	}
}
