package denials

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/transport/caller"
)

// A Batch is some logs of a store. Files and peers have it in JSON.
type Batch struct {
	Coverage
	Logs []Log `json:"logs"`
	// IsCut says that the response to a search had no room for all logs.
	IsCut bool `json:"cut,omitempty"`
}

// A Coverage says which denials a store can have. Its times are in Unix milliseconds.
type Coverage struct {
	// Since is when the recording began.
	Since int64 `json:"since_ms"`
	// Dropped has the last denial for which there was no room, by the kind of its caller.
	Dropped map[string]int64 `json:"dropped,omitempty"`
}

// anyKind stands for all kinds beyond maxKinds.
const anyKind = "*"

// kindOf returns the names of a key's attributes.
func kindOf(key string) string {
	if name, value, _ := strings.Cut(key, "="); value != "" && !strings.Contains(value, ",") {
		return name // the usual case, without an allocation
	}
	var names []string
	for part := range caller.Parts(key) {
		names = append(names, part.Name)
	}
	return strings.Join(names, "+")
}

func (c *Coverage) noteDropped(kind string, last int64) {
	if c.Dropped == nil {
		c.Dropped = map[string]int64{}
	}
	if _, isKnown := c.Dropped[kind]; !isKnown && len(c.Dropped) >= maxKinds {
		kind = anyKind
	}
	c.Dropped[kind] = max(c.Dropped[kind], last)
}

func (c *Coverage) merge(other *Coverage) {
	if other.Since > 0 {
		c.Since = min(c.Since, other.Since)
	}
	for kind, last := range other.Dropped {
		c.noteDropped(kind, last)
	}
}

func (c *Coverage) expire(before int64) {
	maps.DeleteFunc(c.Dropped, func(_ string, last int64) bool { return last < before })
}

func (s *Store) emptyBatch() *Batch {
	s.mu.Lock()
	defer s.mu.Unlock()
	return &Batch{Coverage: Coverage{Since: s.coverage.Since, Dropped: maps.Clone(s.coverage.Dropped)}}
}

// batches yields copies of the logs that choose accepts, in batches that fit into a message. It copies one
// part at a time. choose runs while the part is locked.
func (s *Store) batches(choose func(*Log) bool) iter.Seq[*Batch] {
	return func(yield func(*Batch) bool) {
		batch, bytes := s.emptyBatch(), int64(0)
		for i := range s.parts {
			for _, l := range s.parts[i].copies(choose) {
				if bytes += l.bytes(); bytes > maxMessageBytes && len(batch.Logs) > 0 {
					if !yield(batch) {
						return
					}
					batch, bytes = s.emptyBatch(), l.bytes()
				}
				batch.Logs = append(batch.Logs, l)
			}
		}
		if len(batch.Logs) > 0 {
			yield(batch)
		}
	}
}

func (p *part) copies(choose func(*Log) bool) (copies []Log) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, logs := range p.logs {
		for _, l := range logs {
			if choose(l) {
				copies = append(copies, l.clone())
			}
		}
	}
	return copies
}

// All yields all logs, also the copies.
func (s *Store) All() iter.Seq[*Batch] { return s.batches(func(*Log) bool { return true }) }

// TakeUnsent yields the logs of this start that have changed since the last call. With isFirst it yields
// the unchanged ones too.
func (s *Store) TakeUnsent(isFirst bool) iter.Seq[*Batch] {
	return s.batches(func(l *Log) bool {
		isDue := l.isUnsent || (isFirst && l.Origin == s.origin)
		l.isUnsent = false
		return isDue
	})
}

// TakeUnsaved yields the logs and the copies that have changed since the last call. With isFirst it yields
// the unchanged ones too.
func (s *Store) TakeUnsaved(isFirst bool) iter.Seq[*Batch] {
	return s.batches(func(l *Log) bool {
		isDue := l.isUnsaved || isFirst
		l.isUnsaved = false
		return isDue
	})
}

// Search returns the logs of the matching callers, as far as they fit into a message. It prefers the most denied.
func (s *Store) Search(matches func(caller string) bool) *Batch {
	type found struct {
		log    Log
		denied int64
	}
	var all []found
	for i := range s.parts {
		for _, l := range s.parts[i].copies(func(l *Log) bool { return matches(l.Caller) }) {
			all = append(all, found{l, l.total().Denied})
		}
	}
	slices.SortFunc(all, func(a, b found) int { return cmp.Compare(b.denied, a.denied) })
	batch, bytes := s.emptyBatch(), int64(0)
	for _, f := range all {
		if bytes += f.log.bytes(); bytes > maxMessageBytes && len(batch.Logs) > 0 {
			batch.IsCut = true
			break
		}
		batch.Logs = append(batch.Logs, f.log)
	}
	return batch
}
