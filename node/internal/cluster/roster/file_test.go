package roster

import (
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/node/internal/sys/datafile"
)

const format1 = `{"format":1,"origin":7,"seats":[{"term":1,"handovers":2,"holder":"a"},{"term":0,"handovers":0,"holder":""}],` +
	`"proposals":[{"index":1,"term":1,"holder":"b"}]}` + "\n"

func TestTheFile(t *testing.T) {
	path := datafile.Roster.Path(t.TempDir(), "a")
	if r, err := Load(path); err != nil || r.Exists() {
		t.Errorf("without a file: %+v, %v; want no roster", r, err)
	}
	r := rosterOf(7, "a").handOver(0, Seat{Holder: "a"}).handOver(0, Seat{Holder: "a", Away: true}).propose(map[int]string{1: "b"}, nil)
	if err := Save(path, Stored{Roster: r}); err != nil {
		t.Fatal(err)
	}
	if text, _ := os.ReadFile(path); string(text) != format1 {
		t.Errorf("got %s, want %s", text, format1)
	}
	r.Seats[0].Away = false
	if got, err := Load(path); err != nil || !reflect.DeepEqual(got.Roster, r) {
		t.Errorf("Load() = %+v, %v; want %+v", got, err, r)
	}
}

func TestABadFileIsRefused(t *testing.T) {
	for text, want := range map[string]string{
		"":           "EOF",
		format1[:40]: "EOF",
		strings.Replace(format1, `"format":1`, `"format":2`, 1): "format 2",
		strings.Replace(format1, `"index":1`, `"index":2`, 1):   "inconsistent",
	} {
		path := datafile.Roster.Path(t.TempDir(), "a")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if r, err := Load(path); err == nil || !strings.Contains(err.Error(), want) || r.Exists() {
			t.Errorf("%q: %+v, %v; want an error with %q", text, r, err, want)
		}
	}
}

func TestTheFileKeepsIdentities(t *testing.T) {
	path := datafile.Roster.Path(t.TempDir(), "a")
	r := Roster{Origin: 7, Seats: []Seat{{Term: 1, Holder: "b", ID: 1<<63 + 1, Departures: 1}}}
	want := Stored{Roster: r, Cluster: 5, Node: 6, Peers: []string{"b"}}
	if err := Save(path, want); err != nil {
		t.Fatal(err)
	}
	if got, err := Load(path); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("Load() = %+v, %v; want %+v", got, err, want)
	}
}

func TestLoadSortsProposals(t *testing.T) {
	path := datafile.Roster.Path(t.TempDir(), "a")
	want := rosterOf(7, "ab").propose(map[int]string{0: "c", 1: "d"}, nil)
	unsorted := want
	unsorted.Proposals = []Proposal{want.Proposals[1], want.Proposals[0]}
	if err := Save(path, Stored{Roster: unsorted}); err != nil {
		t.Fatal(err)
	}
	if got, err := Load(path); err != nil || !reflect.DeepEqual(got.Roster, want) {
		t.Errorf("Load() = %+v, %v; want %+v", got, err, want)
	}
}
