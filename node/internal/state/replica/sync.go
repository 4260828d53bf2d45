package replica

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
//	records                      how many were accepted, and the records that have won over the others
//
// What does not fit in a message is sent with the next sync.

// maxMessage bounds the bytes of records in one message, apart from one. With that one and with maxVersions IDs, it
// fits peer.MaxQuery.
const maxMessage = 512 << 10

// message returns as many records as fit in a message, and one more. So a large record never waits for small ones, nor
// they for it: a kind may drop it as obsolete until it has the small one that refers to it.
func message(entries []*Entry) (raws []json.RawMessage) {
	size, hasOneMore := 0, false
	for _, e := range entries {
		switch {
		case size+len(e.raw) <= maxMessage:
			size += len(e.raw)
		case hasOneMore:
			continue
		default:
			hasOneMore = true
		}
		raws = append(raws, e.raw)
	}
	return raws
}

// parts is the number of checksums that a sync compares. A record belongs to part id % parts.
const parts = 256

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
	Sums     []uint64          `json:"sums,omitempty"`    // of the parts; none: the stores are equal
	Records  []json.RawMessage `json:"records,omitempty"` // that the sender lacks
	Wanted   []uint64          `json:"wanted,omitempty"`  // IDs of the records that the receiver lacks
	Accepted int               `json:"news,omitempty"`    // how many of the request's records were new
	// Starting says that the receiver has not finished its own initial sync, so its store may be outdated.
	Starting bool `json:"starting,omitempty"`
}

// Push returns a request that makes a peer merge records.
func Push(raws ...json.RawMessage) Request { return Request{Records: raws} }

// HandleRequest responds to a peer, and returns the request's records that were new to this store.
func (s *Store) HandleRequest(now time.Time, q *Request) (r Response, accepted []*Entry, err error) {
	if len(q.Records) > 0 {
		entries, err := s.decodeAll(q.Records)
		accepted = s.merge(now, entries)
		return Response{Accepted: len(accepted), Records: message(s.WinnersOver(entries))}, accepted, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if q.Sum != nil {
		if *q.Sum != s.Checksum() {
			r.Sums = slices.Clone(s.sums[:])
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
	var lacking []*Entry
	for id, e := range s.all {
		if !requested[id%parts] {
			continue
		}
		if there, ok := q.Versions[id]; !ok || e.version().newer(there) {
			lacking = append(lacking, e)
		}
	}
	r.Records = message(lacking)
	for id, there := range q.Versions {
		if e := s.all[id]; requested[id%parts] && (e == nil || there.newer(e.version())) {
			r.Wanted = append(r.Wanted, id)
		}
	}
	return r, nil, nil
}

// WinnersOver returns the records of this store that have taken the place of some others.
func (s *Store) WinnersOver(entries []*Entry) (winners []*Entry) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range entries {
		if own := s.all[e.id]; own != nil && own.winsOver(e) {
			winners = append(winners, own)
		}
	}
	return winners
}

// Checksum returns a checksum of all records. Stores with the same checksum are taken to be equal. It takes no
// lock, because heartbeats must not wait for a large push.
func (s *Store) Checksum() uint64 { return s.checksum.Load() }

// addToSums adds to the sum of a record's part. The caller holds s.mu.
func (s *Store) addToSums(id, sum uint64) {
	part := id % parts
	s.sums[part] += sum
	s.checksum.Add(sum * (2*part + 1)) // so that a record in another part counts differently
}

// Sync makes this store and a peer's equal, as far as a few messages allow. send delivers a request to
// the peer. Sync returns the records that were new here, and whether the stores differed.
func (s *Store) Sync(now time.Time, send func(Request) (Response, error)) (accepted []*Entry, differed bool, err error) {
	sum := s.Checksum()
	r, err := send(Request{Sum: &sum})
	if err != nil || len(r.Sums) == 0 {
		return nil, false, err
	}
	if len(r.Sums) != parts {
		return nil, true, errors.New("compare overrides and blocks: the peer uses a different number of parts")
	}
	for _, q := range s.versions(r.Sums) {
		more, err := s.exchange(now, q, send)
		accepted = append(accepted, more...)
		if err != nil {
			return accepted, true, err
		}
	}
	return accepted, true, nil
}

// exchange makes the parts of one request equal. Of two records with one identity, the later one travels first. If its
// kind's merge prefers the other, that one travels back.
func (s *Store) exchange(now time.Time, q Request, send func(Request) (Response, error)) (accepted []*Entry, err error) {
	got, err := send(q)
	if err != nil {
		return nil, err
	}
	entries, err := s.decodeAll(got.Records)
	accepted = s.merge(now, entries)
	give := message(append(s.WinnersOver(entries), s.withIDs(got.Wanted)...))
	if err != nil || len(give) == 0 {
		return accepted, err
	}
	if got, err = send(Push(give...)); err != nil {
		return accepted, err
	}
	more, err := s.Merge(now, got.Records)
	return append(accepted, more...), err
}

// versions returns requests with the versions of all records in the parts that differ.
func (s *Store) versions(sums []uint64) (questions []Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var of [parts][]*Entry
	for id, e := range s.all {
		of[id%parts] = append(of[id%parts], e)
	}
	var q *Request
	for p := range parts {
		if sums[p] == s.sums[p] {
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

func (s *Store) withIDs(ids []uint64) (entries []*Entry) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, id := range ids {
		if e := s.all[id]; e != nil {
			entries = append(entries, e)
		}
	}
	return entries
}
