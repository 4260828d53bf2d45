package overrides

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

func pushOf(files ...File) Record { return Record{Kind: Policies, Key: PoliciesKey, Files: files} }

// Of two concurrent pushes the same one wins everywhere, and the next push has a higher number than
// both.
func TestPushesHaveNumbers(t *testing.T) {
	x, y := newTable(1), newTable(2)
	number := func(t1 *Table, want int64, removed bool) {
		t.Helper()
		if r := t1.Policies(); r == nil || r.Push != want || r.Removed != removed {
			t.Errorf("%+v, want push %d, removed %v", r, want, removed)
		}
	}
	if x.Policies() != nil {
		t.Error("an empty table has policies")
	}
	put(t, x, noon, pushOf(File{Name: "a.yaml", Text: []byte("a")}))
	number(x, 1, false)
	compare(t, noon, y, x)
	for range 3 { // x is cut off, and pushes more often
		put(t, x, noon.Add(time.Minute), pushOf(File{Name: "x.yaml", Text: []byte("x")}))
	}
	put(t, y, noon.Add(time.Hour), pushOf(File{Name: "y.yaml", Text: []byte("y")}))
	number(x, 4, false)
	number(y, 2, false)
	compare(t, noon, x, y)
	for _, table := range []*Table{x, y} {
		if r := table.Policies(); string(r.Files[0].Text) != "y" {
			t.Errorf("Policies() after the network partition = %+v; want the push of y", r)
		}
	}
	put(t, x, noon, pushOf(File{Name: "z.yaml", Text: []byte("z")}))
	number(x, 5, false)
	put(t, x, noon, Record{Kind: Policies, Key: PoliciesKey, Removed: true})
	number(x, 5, true)
	if _, err := x.Put(noon, Record{Kind: Policies, Key: PoliciesKey, Removed: true}); !errors.Is(err, ErrNone) {
		t.Errorf("second removal: %v; want ErrNone", err)
	}
	put(t, x, noon, pushOf(File{Name: "z.yaml", Text: []byte("z")}))
	number(x, 6, false)
	if list := x.List(noon); len(list) != 0 {
		t.Errorf("List() = %+v; want no record of policies", list)
	}
}

func TestPushRefuses(t *testing.T) {
	x := newTable(1)
	many := make([]File, maxFiles+1)
	for i := range many {
		many[i] = File{Name: fmt.Sprint(i, ".yaml"), Text: nil}
	}
	for want, r := range map[string]Record{
		"no policy files":            pushOf(),
		"the maximum is 100":         pushOf(many...),
		"the maximum is 33554432":    pushOf(File{Name: "a.yaml", Text: make([]byte, MaxPolicies-5)}),
		"duplicate policy file name": pushOf(File{Name: "a.yaml", Text: nil}, File{Name: "a.yaml", Text: nil}),
		`"": want a name`:            pushOf(File{Name: "", Text: nil}),
		`"../a.yaml": want a name`:   pushOf(File{Name: "../a.yaml", Text: nil}),
		`"..\\a.yaml": want a name`:  pushOf(File{Name: `..\a.yaml`, Text: nil}),
		`".profile": want a name`:    pushOf(File{Name: ".profile", Text: nil}),
		`"a\x1b[2J": want a name`:    pushOf(File{Name: "a\x1b[2J", Text: nil}),
		"the maximum is 256":         {Kind: Policies, Key: PoliciesKey, Reason: strings.Repeat("r", 300), Files: many[:1]},
		`aaaaaaaaaa": want a name`:   pushOf(File{Name: strings.Repeat("a", maxFileName+1), Text: nil}),
	} {
		if _, err := x.Put(noon, r); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

// The largest push reaches a member that also lacks many other records, and survives a save.
// compare fails if a message does not fit in a query.
func TestTheLargestPush(t *testing.T) {
	files := make([]File, maxFiles)
	size := 0
	for i := range files {
		// takes six times as much in JSON
		files[i].Name = fmt.Sprintf("%02d%s", i, strings.Repeat("&", maxFileName-2))
		size += maxFileName
	}
	files[7].Text = append(noise(maxCompressed-100_000), make([]byte, MaxPolicies-size-maxCompressed+100_000)...)
	r := pushOf(files...)
	if err := r.Files.CheckCompressed(); err != nil {
		t.Fatal(err)
	}
	r.Reason, r.Author = strings.Repeat("<", maxReason), strings.Repeat("&", maxAuthor)
	x, y := newTable(1), newTable(2)
	fill(t, x, 100)
	put(t, x, noon, r)
	fill(t, y, 100+maxVersions)
	for range 100 {
		if _, differed := compare(t, noon, y, x); !differed {
			break
		}
	}
	path := filepath.Join(t.TempDir(), "n0")
	if err := x.Save(path, noon); err != nil {
		t.Fatal(err)
	}
	z := newTable(3)
	if _, _, err := z.Load(path, noon); err != nil {
		t.Fatal(err)
	}
	for name, table := range map[string]*Table{"the other member": y, "the disk": z} {
		if got := table.Policies(); got == nil || len(got.Files) != maxFiles || !bytes.Equal(got.Files[7].Text, files[7].Text) {
			t.Errorf("%s lacks the push; want all its files", name)
		}
	}
}

// A table of 100,000 customers, each with a hashed secret, fits in a push.
func TestATableOfHashesIsPushed(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	table := []byte("api_key,plan\n")
	for range 100_000 {
		table = fmt.Appendf(table, "sha256:%016x,%s\n", random.Uint64(), []string{"free", "pro", "enterprise"}[random.IntN(3)])
	}
	x, y := newTable(1), newTable(2)
	put(t, x, noon, pushOf(File{Name: "shop.yaml", Text: []byte("name: shop")}, File{Name: "customers.csv", Text: table}))
	compare(t, noon, y, x)
	if got := y.Policies(); got == nil || !bytes.Equal(got.Files[1].Text, table) {
		t.Error("the other member has no such table")
	}
}

// A short message can have many files that decompress to a large size. Their total is bounded.
func TestDecompressedFilesAreBounded(t *testing.T) {
	half := File{Name: "a.csv", Text: make([]byte, MaxPolicies/2)}
	for files, readable := range map[int]bool{2: true, 3: false} {
		r := pushOf(slices.Repeat([]File{half}, files)...)
		r.Stamp = noon.UnixMilli()
		if _, err := newEntry(&r); (err == nil) != readable {
			t.Errorf("%d files of half the bound: %v; want an error only above the bound", files, err)
		}
	}
}
