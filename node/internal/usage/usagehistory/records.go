package usagehistory

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.etcd.io/bbolt"
	bbolterrors "go.etcd.io/bbolt/errors"
)

// The file is a bbolt database with these buckets:
//
//	blocks              unit, start, run's start, serial, node → a block (shards.go)
//	quarters            the same for quarters of an hour
//	state               "state" → a state as JSON
//	                    "incidents" → the runs that have any, which the state may lack
//	minute, hour, day   start, serial → a block of this node's legacy run (formats.go)
const (
	blocksBucket   = "blocks"
	quartersBucket = "quarters"
	stateBucket    = "state"
	incidentsKey   = "incidents"

	legacyKeySize = 16
	keyHeadSize   = 25
)

// A state is what the file has besides blocks.
type state struct {
	Runs     []run    `json:"runs"`
	Horizons horizons `json:"horizons"`
	// JournalID names the journal that continues this state (journal.go). A release from before journals drops the field
	// when it writes the file. That voids the journal, whose time such a release has already closed as a gap.
	JournalID string `json:"journal,omitempty"`
}

// A fileIndex is what a file has, without the data of its blocks.
type fileIndex struct {
	state
	blocks []block
	// journaled has the data of the blocks that are in the journal. journalDamage says why a part of that is unread.
	journaled     map[blockID][]byte
	journalDamage error
	// hasLegacyRun is set if the file has data from before runs.
	hasLegacyRun bool
}

// locate returns the bucket and the key of a block.
func (d *disk) locate(id blockID) (bucket, key []byte) {
	order := binary.BigEndian
	if id.Run == (RunID{Node: d.node}) {
		return []byte(id.Unit.String()), order.AppendUint64(order.AppendUint64(nil, uint64(id.Start)), id.Serial)
	}
	key = []byte{byte(id.Unit)}
	for _, n := range []uint64{uint64(id.Start), id.Run.Start, id.Serial} {
		key = order.AppendUint64(key, n)
	}
	key = append(key, id.Run.Node...)
	if id.Unit == quarter {
		return []byte(quartersBucket), key
	}
	return []byte(blocksBucket), key
}

// idAt is the inverse of locate.
func (d *disk) idAt(bucket string, key []byte) (blockID, error) {
	number := func(at int) uint64 { return binary.BigEndian.Uint64(key[at:]) }
	if u, err := ParseUnit(bucket); err == nil && len(key) == legacyKeySize {
		return blockID{Run: RunID{Node: d.node}, Unit: u, Start: int64(number(0)), Serial: number(8)}, nil
	}
	if (bucket == blocksBucket || bucket == quartersBucket) && len(key) > keyHeadSize {
		id := blockID{
			Run:    RunID{string(key[keyHeadSize:]), number(9)},
			Unit:   Unit(key[0]),
			Start:  int64(number(1)),
			Serial: number(17),
		}
		if id.isValid() {
			return id, nil
		}
	}
	return blockID{}, fmt.Errorf("%w: invalid block name %x", errDamaged, key)
}

// load opens the file and lists what it has. A damaged file is set aside, and a new one begins.
func (d *disk) load(now time.Time) (index fileIndex, err error) {
	if err := d.open(now); err != nil {
		return index, err
	}
	err = guard(func() error { return d.db.View(func(tx *bbolt.Tx) error { return d.list(tx, &index) }) })
	if !errors.Is(err, errDamaged) {
		return index, err
	}
	if err := d.setAside(now, err); err != nil {
		return fileIndex{}, err
	}
	return fileIndex{}, d.open(now)
}

func (d *disk) list(tx *bbolt.Tx, index *fileIndex) error {
	for _, name := range []string{blocksBucket, quartersBucket, Minute.String(), Hour.String(), Day.String()} {
		bucket := tx.Bucket([]byte(name))
		if bucket == nil {
			continue
		}
		index.hasLegacyRun = index.hasLegacyRun || (name != blocksBucket && name != quartersBucket)
		err := bucket.ForEach(func(key, data []byte) error {
			id, err := d.idAt(name, key)
			index.blocks = append(index.blocks, describe(id, data))
			return err
		})
		if err != nil {
			return err
		}
	}
	if bucket := tx.Bucket([]byte(stateBucket)); bucket != nil {
		if err := index.readState(bucket); err != nil {
			return err
		}
	}
	return d.replayJournal(index)
}

func (index *fileIndex) readState(bucket *bbolt.Bucket) error {
	if err := json.Unmarshal(bucket.Get([]byte(stateBucket)), &index.state); err != nil {
		return fmt.Errorf("%w: %w", errDamaged, err)
	}
	return index.restoreIncidents(bucket.Get([]byte(incidentsKey)))
}

// write deletes and stores blocks, and replaces the state unless it is nil. A damaged file is set aside.
func (d *disk) write(dropped []blockID, blocks []block, s *state, now time.Time) error {
	if err := d.open(now); err != nil {
		return err
	}
	update := func(tx *bbolt.Tx) error { return d.update(tx, dropped, blocks, s) }
	makeRoom := func(tx *bbolt.Tx) error { return d.makeRoom(tx, dropped, s) }
	commit := func(change func(*bbolt.Tx) error) error { return guard(func() error { return d.db.Update(change) }) }
	err := commit(update)
	if errors.Is(err, bbolterrors.ErrMaxSizeReached) && commit(makeRoom) == nil {
		err = commit(update) // the pages of deleted blocks are free only in the next transaction
	}
	if errors.Is(err, errDamaged) {
		return errors.Join(err, d.setAside(now, err))
	}
	return err
}

// makeRoom deletes blocks. Of the next state, which may be nil, it stores only the horizons that say what is deleted.
// So the journal still applies.
func (d *disk) makeRoom(tx *bbolt.Tx, dropped []blockID, next *state) error {
	bucket := tx.Bucket([]byte(stateBucket))
	if next == nil || bucket == nil {
		return d.update(tx, dropped, nil, nil)
	}
	var stored fileIndex
	if err := stored.readState(bucket); err != nil {
		return err
	}
	stored.Horizons = next.Horizons
	return d.update(tx, dropped, nil, &stored.state)
}

func (d *disk) update(tx *bbolt.Tx, dropped []blockID, blocks []block, s *state) error {
	put := func(name, key, value []byte) error {
		bucket, err := tx.CreateBucketIfNotExists(name)
		if err != nil {
			return err
		}
		return bucket.Put(key, value)
	}
	for _, id := range dropped {
		name, key := d.locate(id)
		if bucket := tx.Bucket(name); bucket != nil {
			if err := bucket.Delete(key); err != nil {
				return err
			}
		}
	}
	for _, b := range blocks {
		name, key := d.locate(b.blockID)
		if err := put(name, key, b.data); err != nil {
			return err
		}
	}
	if s == nil {
		return nil
	}
	withIncidents := slices.DeleteFunc(slices.Clone(s.Runs), func(r run) bool { return len(r.Incidents) == 0 })
	for key, value := range map[string]any{stateBucket: s, incidentsKey: withIncidents} {
		encoded, err := json.Marshal(value)
		if err == nil {
			err = put([]byte(stateBucket), []byte(key), encoded)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// read calls f with the data of blocks, which is valid until f returns. It does not call f if the
// file cannot be read. A block that the file lacks has no data, and causes an error.
func (d *disk) read(ids []blockID, f func(data [][]byte)) error {
	d.mu.RLock()
	defer d.mu.RUnlock()
	if d.db == nil {
		return d.whyClosed()
	}
	return guard(func() error {
		return d.db.View(func(tx *bbolt.Tx) (err error) {
			data := make([][]byte, len(ids))
			for i, id := range ids {
				name, key := d.locate(id)
				data[i] = d.journaled[id]
				if bucket := tx.Bucket(name); bucket != nil && data[i] == nil {
					data[i] = bucket.Get(key)
				}
				if data[i] == nil {
					err = errors.New("the file lacks a block")
				}
			}
			f(data)
			return err
		})
	})
}

// failure returns why the file is not open, or nil.
func (d *disk) failure() error {
	d.mu.RLock()
	defer d.mu.RUnlock()
	if d.db != nil {
		return nil
	}
	return d.whyClosed()
}

func (d *disk) whyClosed() error {
	if d.refused != nil {
		return d.refused
	}
	return errNotOpen
}
