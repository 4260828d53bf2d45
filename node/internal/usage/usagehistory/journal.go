package usagehistory

import (
	"bytes"
	"encoding/json"
	"errors"
	"maps"
	"path/filepath"
	"reflect"
	"slices"
	"time"

	"github.com/stint-limiter/stint/node/internal/sys/datafile"
)

// The smallest commit to the database rewrites several pages and all runs. So most saves only append their changes to a
// journal, and their blocks stay in memory until the next commit. A record is a journalHead in JSON, a newline, and the
// data of its blocks. It has no evictions, because the next start repeats them.

const (
	// maxJournal bounds the blocks that wait in memory, and the time that a start needs to read them.
	maxJournal = 4 << 20
	// commitEvery bounds what is lost if the database is copied without its journal.
	commitEvery = time.Hour
)

type journalHead struct {
	// Runs are those that have changed. They lack the days and the incidents that have not.
	Runs   []run          `json:"runs,omitempty"`
	Blocks []journalBlock `json:"blocks,omitempty"`
}

type journalBlock struct {
	ID   blockID `json:"id"`
	Size int     `json:"size"`
}

// A journal has the changes since the last commit.
type journal struct {
	file        *datafile.Journal
	committedAt time.Time
	// runs and arrivals are what the database and the file have together.
	runs     runSet
	arrivals uint64
}

func (d *disk) journalPath() string { return datafile.UsageJournal.Path(filepath.Dir(d.path), d.node) }

// newJournal returns the empty journal that follows the commit of some changes.
func (d *disk) newJournal(committed *changes, now time.Time) *journal {
	j := &journal{file: datafile.NewJournal(d.journalPath(), []byte(committed.state.JournalID)), committedAt: now}
	j.note(committed)
	return j
}

func (j *journal) note(saved *changes) {
	j.runs, j.arrivals = runSet{}, saved.arrivals
	for i := range saved.state.Runs {
		r := &saved.state.Runs[i]
		j.runs[r.RunID] = r
	}
}

// tryAppend saves changes, unless it is time for a commit.
func (j *journal) tryAppend(c *changes, now time.Time) (isSaved bool, err error) {
	hasBlockChanges := len(c.blocks)+len(c.dropped) > 0
	if (hasBlockChanges && now.Sub(j.committedAt).Abs() >= commitEvery) || !j.file.IsIntact() {
		return false, nil
	}
	var head journalHead
	for _, r := range c.state.Runs {
		if saved := j.runs[r.RunID]; !reflect.DeepEqual(&r, saved) {
			head.Runs = append(head.Runs, r.changesSince(saved))
		}
	}
	parts, size := [][]byte{nil}, j.file.Size()
	for _, b := range c.blocks {
		if b.arrival > j.arrivals {
			head.Blocks = append(head.Blocks, journalBlock{b.blockID, len(b.data)})
			parts, size = append(parts, b.data), size+int64(len(b.data))
		}
	}
	if len(head.Runs)+len(head.Blocks) == 0 {
		return true, nil
	}
	line, err := json.Marshal(&head)
	if err != nil || size+int64(len(line)) > maxJournal {
		return false, err
	}
	parts[0] = append(line, '\n')
	if err := j.file.Append(slices.Concat(parts...)); err != nil {
		return false, err
	}
	j.note(c)
	return true, nil
}

// changesSince returns what run.merge needs to bring an earlier record up to date. earlier may be nil.
func (r *run) changesSince(earlier *run) run {
	changed := r.clone()
	if earlier == nil || earlier.Silent {
		return changed
	}
	maps.DeleteFunc(changed.Slices, func(day int64, n int) bool { return earlier.Slices[day] == n })
	if r.incidentRequests() == earlier.incidentRequests() {
		changed.Incidents = nil
	}
	return changed
}

// replayJournal adds the journal to the index of its database. If it is damaged, the records before the damage count. Their
// runs then end early, which is a gap.
func (d *disk) replayJournal(index *fileIndex) error {
	if index.JournalID == "" {
		return nil
	}
	runs := runSet{}
	for i := range index.Runs {
		runs.learn(&index.Runs[i])
	}
	index.journaled = map[blockID][]byte{}
	err := datafile.NewJournal(d.journalPath(), []byte(index.JournalID)).Read(func(record []byte) error {
		return replayRecord(record, runs, index.journaled)
	})
	if errors.Is(err, datafile.ErrJournalDamaged) {
		index.journalDamage, err = err, nil
	}
	index.Runs = nil
	for _, r := range runs {
		index.Runs = append(index.Runs, *r)
	}
	for id, data := range index.journaled {
		if isRolledUp := id.Unit == sliceUnit && index.journaled[id.parent(Minute)] != nil; !isRolledUp {
			index.blocks = append(index.blocks, describe(id, data))
		}
	}
	return err
}

func replayRecord(record []byte, runs runSet, blocks map[blockID][]byte) error {
	line, data, _ := bytes.Cut(record, []byte{'\n'})
	var head journalHead
	if err := json.Unmarshal(line, &head); err != nil {
		return errors.Join(datafile.ErrJournalDamaged, err)
	}
	for _, b := range head.Blocks {
		if !b.ID.isValid() || b.Size <= 0 || b.Size > len(data) {
			return datafile.ErrJournalDamaged
		}
		blocks[b.ID], data = data[:b.Size], data[b.Size:]
	}
	for i := range head.Runs {
		runs.learn(&head.Runs[i])
	}
	return nil
}
