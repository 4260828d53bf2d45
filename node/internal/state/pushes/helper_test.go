package pushes

import (
	"encoding/json"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/internal/state/replica"
	"github.com/stint-limiter/stint/node/internal/state/replica/replicatest"
)

var noon = time.Date(2027, 3, 1, 12, 0, 0, 0, time.UTC)

// A member has a log, and a clock that advances with each step.
type member struct {
	*testing.T
	*Log
	node *Node
	now  time.Time
}

// newMember returns one whose own files have some policies.
func newMember(t *testing.T, id uint64, own ...string) *member {
	store := replica.New(replica.Config{Node: id, HashKeyName: "first"})
	m := &member{T: t, Log: NewLog(store), node: &Node{Own: own, Sums: map[string]string{}}, now: noon}
	for _, name := range own {
		m.node.Sums[name] = "the sum of a file"
	}
	store.Register(m.Kinds()...)
	return m
}

// try commits the step that plan makes.
func (m *member) try(plan func(*Draft) error) ([]*replica.Entry, error) {
	m.now = m.now.Add(time.Second)
	d := NewDraft(m.Snapshot(), map[string]*Node{"n0": m.node})
	if err := plan(d); err != nil {
		return nil, err
	}
	return m.Commit(m.now, d)
}

func (m *member) must(plan func(*Draft) error) []*replica.Entry {
	m.Helper()
	entries, err := m.try(plan)
	if err != nil {
		m.Fatal(err)
	}
	return entries
}

// pushing plans the push of a policy whose file has a mark, and the removal of others.
func pushing(policy, mark string, remove ...string) func(*Draft) error {
	return func(d *Draft) error {
		d.Push(PolicyFiles{policy, Files{{Name: "policy.yaml", Text: []byte(mark)}}})
		return d.Remove(remove)
	}
}

func rollingBack(policy string, to int64) func(*Draft) error {
	return func(d *Draft) error {
		_, err := d.RollBack(Rollback{Policy: policy, To: to})
		return err
	}
}

func (m *member) receive(raws ...json.RawMessage) {
	m.Helper()
	if _, err := m.store.Merge(m.now, raws); err != nil {
		m.Fatal(err)
	}
}

// meet syncs two members until their stores are equal.
func (m *member) meet(other *member) {
	m.Helper()
	for range 20 {
		if _, differed := replicatest.Sync(m.T, m.now, m.store, other.store); !differed {
			return
		}
	}
	m.Fatal("the stores still differ after 20 syncs")
}

// applies describes the active policies by their marks, and the defaults: "cms=b shop=own default:shop".
func (m *member) applies() string {
	s := m.Snapshot()
	var list []string
	for _, name := range slices.Sorted(slices.Values(s.ActiveAt(m.node))) {
		mark := "own"
		if v := s.Of(name); v.State == Pushed {
			files, err := s.FilesOf(v)
			if err != nil {
				m.Fatal(err)
			}
			mark = strings.TrimPrefix(string(files[0].Text), "name: "+name+" # ")
		}
		list = append(list, name+"="+mark)
	}
	return strings.Join(append(list, "default:"+strings.Join(s.DefaultsAt(m.node), ",")), " ")
}

func (m *member) want(when, applies string) {
	m.Helper()
	if got := m.applies(); got != applies {
		m.Errorf("%s, the node applies %q, want %q", when, got, applies)
	}
}

// restorable returns the numbers of the pushes whose files the history has.
func (m *member) restorable() (numbers []int64) {
	for _, v := range m.Snapshot().History {
		if v.State == Pushed && m.Snapshot().HasFiles(v) {
			numbers = append(numbers, v.Push)
		}
	}
	return numbers
}

// noise returns bytes that cannot be compressed.
func noise(seed byte, size int) []byte {
	text := make([]byte, size)
	rand.NewChaCha8([32]byte{seed}).Read(text)
	return text
}
