package overrides

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"
)

// Anti-entropy between two members. One calls Sync, and the other responds with HandleRequest. All
// messages are JSON:
//
//	request                      response
//	checksum of all records      nothing if it is equal, or else the checksums of the 256 parts
//	versions in differing parts  records that the sender lacks, and the IDs that the receiver lacks
//	records                      how many were accepted, and newer records of the same identity
//
// What does not fit in a message is sent with the next sync.

// maxMessage bounds the bytes of records in one message. A single record may be larger, as pushed
// policies are. Either fits peer.MaxQuery together with maxVersions IDs.
const maxMessage = 512 << 10

// A batch has the records of one message.
type batch struct {
	raws []json.RawMessage
	size int
}

// add takes a record if it fits.
func (p *batch) add(raw []byte) {
	if len(p.raws) == 0 || p.size+len(raw) <= maxMessage {
		p.raws, p.size = append(p.raws, raw), p.size+len(raw)
	}
}

// maxVersions bounds the versions in one request, at 80 bytes each.
const maxVersions = 8000

// A Request is one step of a sync, or a push of new records.
type Request struct {
	Sum      *uint64            `json:"sum,omitempty"`      // of all records
	Parts    []int              `json:"parts,omitempty"`    // whose versions follow
	Versions map[uint64]version `json:"versions,omitempty"` // by id
	Records  []json.RawMessage  `json:"records,omitempty"`  // to merge
}

// A Response is the response to a Request.
type Response struct {
	Sums     []uint64          `json:"sums,omitempty"`    // of the parts; none: the tables are equal
	Records  []json.RawMessage `json:"records,omitempty"` // that the sender lacks
	Wanted   []uint64          `json:"wanted,omitempty"`  // IDs of the records that the receiver lacks
	Accepted int               `json:"news,omitempty"`    // how many of the request's records were new
	// Starting says that the receiver has not finished its own initial sync, so its table may be outdated.
	Starting bool `json:"starting,omitempty"`
}

// Push returns a request that makes a peer merge records.
func Push(raws ...json.RawMessage) Request { return Request{Records: raws} }

// HandleRequest responds to a peer, and returns the request's records that were new to this table.
func (t *Table) HandleRequest(now time.Time, q *Request) (r Response, accepted []Record, err error) {
	if len(q.Records) > 0 {
		accepted, err = t.Merge(now, q.Records)
		r.Accepted = len(accepted)
		r.Records = t.newerThan(q.Records)
		return r, accepted, err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if q.Sum != nil {
		if *q.Sum != t.Checksum() {
			r.Sums = slices.Clone(t.sums[:])
		}
		return r, nil, nil
	}
	requested := [parts]bool{}
	for _, p := range q.Parts {
		if p < 0 || p >= parts {
			return r, nil, fmt.Errorf("part %d is out of range: there are %d", p, parts)
		}
		requested[p] = true
	}
	var lacking batch
	for id, e := range t.all {
		if !requested[id%parts] {
			continue
		}
		if there, ok := q.Versions[id]; !ok || e.version().newer(there) {
			lacking.add(e.raw)
		}
	}
	r.Records = lacking.raws
	for id, there := range q.Versions {
		if e := t.all[id]; requested[id%parts] && (e == nil || there.newer(e.version())) {
			r.Wanted = append(r.Wanted, id)
		}
	}
	return r, nil, nil
}

// newerThan returns the records of this table that supersede any of raws, as many as fit in a message.
func (t *Table) newerThan(raws []json.RawMessage) []json.RawMessage {
	var newer batch
	for _, raw := range raws {
		if e := t.winnerOver(raw); e != nil {
			newer.add(e.raw)
		}
	}
	return newer.raws
}

// winnerOver returns the entry that supersedes a record, or nil.
func (t *Table) winnerOver(raw []byte) *entry {
	var other struct { // without the files, which may be large
		Kind   string `json:"kind"`
		Key    string `json:"key"`
		Policy string `json:"policy"`
		Rule   string `json:"rule"`
		Stamp  int64  `json:"stamp"`
		Node   uint64 `json:"node"`
	}
	if json.Unmarshal(raw, &other) != nil {
		return nil
	}
	identity := Record{Kind: other.Kind, Key: other.Key, Policy: other.Policy, Rule: other.Rule}
	theirs := version{other.Stamp, other.Node, hashBytes(raw)}
	t.mu.Lock()
	defer t.mu.Unlock()
	if e := t.all[hash(identity.identity())]; e != nil && e.version().newer(theirs) {
		return e
	}
	return nil
}

// Checksum returns a checksum of all records. Tables with the same checksum are taken to be equal. It takes no
// lock, because heartbeats must not wait for a large push.
func (t *Table) Checksum() uint64 { return t.checksum.Load() }

// addToSums adds to the sum of a record's part. The caller holds t.mu.
func (t *Table) addToSums(id, sum uint64) {
	part := id % parts
	t.sums[part] += sum
	t.checksum.Add(sum * (2*part + 1)) // so that a record in another part counts differently
}

// Sync makes this table and a peer's equal, as far as a few messages allow. send delivers a request to
// the peer. Sync returns the records that were new here, and whether the tables differed.
func (t *Table) Sync(now time.Time, send func(Request) (Response, error)) (accepted []Record, differed bool, err error) {
	sum := t.Checksum()
	r, err := send(Request{Sum: &sum})
	if err != nil || len(r.Sums) == 0 {
		return nil, false, err
	}
	if len(r.Sums) != parts {
		return nil, true, errors.New("compare overrides and blocks: the peer uses a different number of parts")
	}
	for _, q := range t.versions(r.Sums) {
		got, err := send(q)
		if err != nil {
			return accepted, true, err
		}
		more, err := t.Merge(now, got.Records)
		accepted = append(accepted, more...)
		if err != nil {
			return accepted, true, err
		}
		if give := t.records(got.Wanted); len(give) > 0 {
			if _, err := send(Push(give...)); err != nil {
				return accepted, true, err
			}
		}
	}
	return accepted, true, nil
}

// versions returns requests with the versions of all records in the parts that differ.
func (t *Table) versions(sums []uint64) (questions []Request) {
	t.mu.Lock()
	defer t.mu.Unlock()
	var of [parts][]*entry
	for id, e := range t.all {
		of[id%parts] = append(of[id%parts], e)
	}
	var q *Request
	for p := range parts {
		if sums[p] == t.sums[p] {
			continue
		}
		if q == nil || len(q.Versions)+len(of[p]) > maxVersions {
			questions = append(questions, Request{Versions: map[uint64]version{}})
			q = &questions[len(questions)-1]
		}
		q.Parts = append(q.Parts, p)
		for _, e := range of[p] {
			q.Versions[e.id] = e.version()
		}
	}
	return questions
}

// records returns the records with these IDs, as many as fit in a message.
func (t *Table) records(ids []uint64) []json.RawMessage {
	t.mu.Lock()
	defer t.mu.Unlock()
	var wanted batch
	for _, id := range ids {
		if e := t.all[id]; e != nil {
			wanted.add(e.raw)
		}
	}
	return wanted.raws
}
