package regions

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/node/internal/cluster/peer"
	"github.com/stint-limiter/stint/node/internal/cluster/peer/peerjson"
	"github.com/stint-limiter/stint/node/internal/regions/charges"
	"github.com/stint-limiter/stint/node/internal/sys/datafile"
	"github.com/stint-limiter/stint/node/internal/sys/wait"
)

// A node that stops hands what it could not send to another member. The last one saves it, and its next run
// sends that. The file has one savedBlock on each line, in JSON.

// A savedBlock is one encoded block for a region.
type savedBlock struct {
	Region string `json:"region"`
	// WasSent says that the region may have applied the block, which must therefore keep its identity.
	WasSent bool   `json:"was_sent,omitempty"`
	Block   []byte `json:"block"`
}

func (s *Service) path() string {
	return datafile.Regions.Path(s.config.Data, s.config.Node.Name())
}

// emptyQueues gives their blocks to other members, and saves the rest. All calls have ended.
func (s *Service) emptyQueues(timeout time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	var blocks []savedBlock
	for _, l := range s.links {
		blocks = append(blocks, l.takeAll()...)
	}
	for _, member := range s.config.Manager.LivePeers() {
		blocks = s.offer(ctx, member, blocks)
	}
	if len(blocks) > 0 {
		s.save(blocks)
	}
}

// blocksPerQuery keeps a query far below peer.MaxQuery.
const blocksPerQuery = 10

// offer returns the blocks that a member has not taken. Without a response they count as taken, because hits
// that count twice stay, whereas a comparison of totals makes up for those that are lost.
func (s *Service) offer(ctx context.Context, member string, blocks []savedBlock) (rest []savedBlock) {
	send := func(some []savedBlock) error {
		return peerjson.Client(s.config.Node.Query).Query(ctx, member, peer.QueryRegions, memberQuery{Unsent: some}, new(memberResponse), peerjson.MaxValues)
	}
	if len(blocks) == 0 || send(nil) != nil {
		return blocks
	}
	for rest = blocks; len(rest) > 0 && ctx.Err() == nil; {
		some := rest[:min(len(rest), blocksPerQuery)]
		err := send(some)
		if errors.Is(err, peer.ErrRefused) {
			break
		}
		rest = rest[len(some):]
		if err != nil {
			s.config.Log.Warn("charges for other regions may be lost", "charges", countCharges(some), "member", member, "error", err)
			break
		}
	}
	if taken := blocks[:len(blocks)-len(rest)]; len(taken) > 0 {
		s.config.Log.Info("handed over the charges for other regions", "charges", countCharges(taken), "member", member)
	}
	return rest
}

func countCharges(blocks []savedBlock) (n int) {
	for _, saved := range blocks {
		if b, err := charges.Decode(saved.Block); err == nil {
			n += len(b.Charges)
		}
	}
	return n
}

// adopt queues the blocks of a member that stops.
func (s *Service) adopt(blocks []savedBlock) error {
	s.adopting.RLock()
	defer s.adopting.RUnlock()
	if s.isStopping.Load() {
		return errors.New("the node is stopping")
	}
	for _, saved := range blocks {
		if s.link(saved.Region) == nil {
			return fmt.Errorf("region %.64s is not in the node's --regions", saved.Region)
		}
	}
	s.queueSaved(blocks)
	return nil
}

// save writes the file.
func (s *Service) save(blocks []savedBlock) {
	unsent := countCharges(blocks)
	err := errors.New("the node keeps its state only in memory")
	if s.config.Data != "" {
		err = datafile.Replace(s.path(), func(w io.Writer) error {
			for _, b := range blocks {
				if err := json.NewEncoder(w).Encode(b); err != nil {
					return err
				}
			}
			return nil
		})
	}
	if err != nil {
		s.config.Log.Warn("charges for other regions are lost", "charges", unsent, "error", err,
			"hint", "those regions will not count these hits, unless their window is 10m or longer")
		return
	}
	s.config.Log.Info("saved the charges for other regions", "charges", unsent, "file", s.path())
}

// takeAll returns everything that is not acknowledged.
func (l *link) takeAll() (blocks []savedBlock) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range l.streams {
		if len(s.block.Charges) > 0 {
			blocks = append(blocks, savedBlock{l.Name, true, s.block.Encode()})
		}
	}
	for now := l.now(); l.queue.Len() > 0; {
		b := charges.Block{Sealed: now}
		b.Charges, _ = l.queue.Take(now, charges.FullBlock, now)
		if len(b.Charges) > 0 {
			blocks = append(blocks, savedBlock{l.Name, false, b.Encode()})
		}
	}
	return blocks
}

// readSaved reads what the last run has saved. The file is removed first, so that no crash can make
// a later run send it again.
func (s *Service) readSaved() {
	if s.config.Data == "" {
		return
	}
	text, err := os.ReadFile(s.path())
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	if err == nil {
		err = os.Remove(s.path())
	}
	var blocks []savedBlock
	for line := range bytes.Lines(text) {
		var saved savedBlock
		if err == nil {
			err = json.Unmarshal(line, &saved)
		}
		if err == nil {
			blocks = append(blocks, saved)
		}
	}
	if err != nil {
		s.warnUnrestored(err)
	}
	s.savedAt = s.queueSaved(blocks)
	s.isRestoring.Store(s.savedAt != 0)
}

func (s *Service) warnUnrestored(err error) {
	s.config.Log.Warn("cannot restore the charges for other regions", "error", err,
		"hint", "those regions will not count the hits that a node had yet to send, unless their window is 10m or longer")
}

// restore releases what the last run has saved, once the node has joined its cluster. That may have run without it, and
// have raised the other regions' counters by the same hits.
func (s *Service) restore() {
	if !s.isRestoring.Load() {
		return
	}
	defer s.isRestoring.Store(false)
	wait.Until(s.running, pollInterval, s.hasStarted)
	raisedAgo := s.pollRegion(s.running, poll{}).RaisedAgoMS
	if raisedAgo == nil || *raisedAgo > s.config.Node.Clock().Now().Sub(s.savedAt).Milliseconds() {
		return
	}
	for _, l := range s.links {
		l.forgetCompared()
	}
}

// queueSaved passes blocks to their links, and returns when the latest was made, or 0 if there is none.
func (s *Service) queueSaved(blocks []savedBlock) (latest bucket.Instant) {
	for _, saved := range blocks {
		block, err := charges.Decode(saved.Block)
		if err != nil {
			s.warnUnrestored(err)
			continue
		}
		latest = max(latest, block.Sealed)
		switch l := s.link(saved.Region); {
		case l == nil: // the region was removed from --regions
		case saved.WasSent:
			l.resume(block)
		default:
			l.add(charges.SumsOf(block.Charges, block.Sealed), math.MaxInt) // the next tick applies the budget
		}
	}
	return latest
}
