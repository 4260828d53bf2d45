package usagehistory

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"testing"
	"time"

	"go.etcd.io/bbolt"
	bbolterrors "go.etcd.io/bbolt/errors"

	"github.com/stint-limiter/stint/node/internal/usage"
)

// crashed returns a directory in which n0 has saved a request in each slice, and the size of its journal after each.
func crashed(t *testing.T, slices int) (dir string, h *History, sizes []int64) {
	dir = t.TempDir()
	h = opened(t, dir)
	for i := range slices {
		now := monday.Add(time.Duration(i) * usage.SliceTime)
		h.add(slice(now, "user=1", search, 1))
		mustSucceed(t, h.SaveChanges(now))
		sizes = append(sizes, h.journal.file.Size())
	}
	mustSucceed(t, h.Close())
	return dir, h, sizes
}

func rowsOfRequests(n int) string {
	if n == 0 {
		return ""
	}
	return fmt.Sprintf("user=1 search %d/%d/%d", n, n, 2*n)
}

func TestASaveAppendsOnlyItsChanges(t *testing.T) {
	h := opened(t, t.TempDir())
	for i := range int64(700) {
		h.runs.learn(&run{RunID: RunID{"old", uint64(i + 1)}, Began: 1, Through: monday.Unix(), Ended: true})
		h.runs[h.Self].addSlices(monday.Unix()-(i+1)*secondsPerDay, 1)
	}
	h.saving.dirty = true
	mustSucceed(t, h.Save(monday))
	before, err := os.ReadFile(h.Path)
	mustSucceed(t, err)
	const saves, bytesPerSave = 30, 600
	now := monday
	for range saves {
		h.add(slice(now, "user=1", search, 1))
		mustSucceed(t, h.SaveChanges(now))
		now = now.Add(usage.SliceTime)
	}
	after, err := os.ReadFile(h.Path)
	mustSucceed(t, err)
	if size := h.journal.file.Size(); !bytes.Equal(before, after) || size == 0 || size > saves*bytesPerSave {
		t.Errorf("the journal has %d bytes, and the database is unchanged: %v; want at most %d, and true", size, bytes.Equal(before, after), saves*bytesPerSave)
	}
}

func TestATornSaveLosesOnlyItself(t *testing.T) {
	const slices = 15 // the first minute is rolled up
	dir, h, sizes := crashed(t, slices)
	journal, err := os.ReadFile(h.disk.journalPath())
	mustSucceed(t, err)
	database, err := os.ReadFile(h.Path)
	mustSucceed(t, err)
	for i, size := range sizes {
		for length, want := range map[int64]int{size: i + 1, size - 1: i} {
			mustSucceed(t, errors.Join(os.WriteFile(h.Path, database, 0o600), os.WriteFile(h.disk.journalPath(), journal[:length], 0o600)))
			next := opened(t, dir)
			r := runQuery(t, firstHour.To, firstHour, next)
			expectEqual(t, fmt.Sprintf("the rows after %d bytes", length), rows(r, ""), rowsOfRequests(want))
			wantGap(t, r, reasonStopped)
			mustSucceed(t, next.Close())
		}
	}
}

func TestADamagedJournalKeepsItsEarlierRecords(t *testing.T) {
	dir, h, sizes := crashed(t, 5)
	journal, err := os.ReadFile(h.disk.journalPath())
	mustSucceed(t, err)
	journal[sizes[2]-1] ^= 1
	mustSucceed(t, os.WriteFile(h.disk.journalPath(), journal, 0o600))
	r := runQuery(t, firstHour.To, firstHour, opened(t, dir))
	expectEqual(t, "the rows", rows(r, ""), rowsOfRequests(2))
	wantGap(t, r, reasonStopped)
}

func TestAJournalCountsOnlyWithItsDatabase(t *testing.T) {
	dir, h, _ := crashed(t, 3)
	mustSucceed(t, os.Remove(h.Path))
	mustSucceed(t, opened(t, dir).Close())
	expectEqual(t, "FileHasUsage() after the database was deleted", FileHasUsage(dir, "n0"), false)
}

func TestANewNameImportsTheJournal(t *testing.T) {
	dir, _, _ := crashed(t, 3)
	expectEqual(t, "FileHasUsage()", FileHasUsage(dir, "n0"), true)
	next := newRun("n1", Path(dir, "n1"), DayKeys)
	defer next.Close()
	mustSucceed(t, next.SaveChanges(monday))
	expectEqual(t, "the rows", rows(runQuery(t, firstHour.To, firstHour, next), ""), rowsOfRequests(3))
}

func TestACommitLeavesEverythingInTheDatabase(t *testing.T) {
	large, _ := bulk(5 * bulkKeys)
	for name, cause := range map[string]func(h *History) (now time.Time){
		"a stop or a backup": func(h *History) time.Time { h.CommitNext(); return monday },
		"an hour":            func(*History) time.Time { return monday.Add(commitEvery) },
		"a deleted journal": func(h *History) time.Time {
			mustSucceed(t, os.Remove(h.disk.journalPath()))
			return monday.Add(idleSaveEvery)
		},
		"a large block": func(h *History) time.Time {
			h.put(blockID{Run: h.Self, Unit: Day, Start: monday.Add(day).Unix()}, large)
			return monday
		},
	} {
		h := opened(t, t.TempDir())
		h.add(slice(monday, "user=1", search, 1))
		mustSucceed(t, h.SaveChanges(monday))
		mustSucceed(t, h.SaveChanges(cause(h)))
		if _, err := os.Stat(h.disk.journalPath()); !errors.Is(err, fs.ErrNotExist) || h.UnsavedBytes() > 0 {
			t.Errorf("after %s, Stat(journal) = %v and %d bytes are in memory; want no file, and 0", name, err, h.UnsavedBytes())
		}
		var backup bytes.Buffer
		mustSucceed(t, h.CopyFile(func(int64) (io.Writer, error) { return &backup, nil }))
		dir := t.TempDir()
		mustSucceed(t, os.WriteFile(Path(dir, "n0"), backup.Bytes(), 0o600))
		expectEqual(t, "the rows of a copy after "+name, rows(runQuery(t, firstHour.To, firstHour, opened(t, dir)), ""), rowsOfRequests(1))
	}
}

func TestACommitThatDoesNotFitKeepsTheJournal(t *testing.T) {
	dir := t.TempDir()
	h := opened(t, dir)
	h.add(slice(monday, "user=1", search, 1))
	mustSucceed(t, h.SaveChanges(monday))
	h.disk.db.MaxSize, h.disk.db.AllocSize = 256<<10, 4<<10
	large, _ := bulk(2000)
	h.put(blockID{Run: h.Self, Unit: Day, Start: monday.Add(day).Unix()}, large)
	if err := h.Save(monday); !errors.Is(err, bbolterrors.ErrMaxSizeReached) {
		t.Fatalf("Save() = %v, want %v", err, bbolterrors.ErrMaxSizeReached)
	}
	mustSucceed(t, h.Close())
	expectEqual(t, "the rows after a crash", rows(runQuery(t, firstHour.To, firstHour, opened(t, dir)), ""), rowsOfRequests(1))
}

// findGoneWithoutJournal changes a file as a release from before journals does at its start after a crash.
func findGoneWithoutJournal(t *testing.T, path string, now time.Time) {
	db, err := bbolt.Open(path, 0o600, nil)
	mustSucceed(t, err)
	defer db.Close()
	mustSucceed(t, db.Update(func(tx *bbolt.Tx) error {
		var known struct {
			Runs     []run    `json:"runs"`
			Horizons horizons `json:"horizons"`
		}
		bucket := tx.Bucket([]byte(stateBucket))
		mustSucceed(t, json.Unmarshal(bucket.Get([]byte(stateBucket)), &known))
		known.Runs[0].GoneAt = now.Unix()
		encoded, err := json.Marshal(known)
		return errors.Join(err, bucket.Put([]byte(stateBucket), encoded))
	}))
}

func TestTheJournalOfACrashMakesNoGapAfterARollback(t *testing.T) {
	dir, h, _ := crashed(t, 3)
	findGoneWithoutJournal(t, h.Path, monday.Add(time.Hour))
	next, now := opened(t, dir), monday.Add(7*day)
	next.observe([]Member{{RunID: next.Self, IsLive: true}}, now)
	week := export(t, next, Export{Query: Query{From: monday.Add(day), To: now}}, now)
	expectEqual(t, "the gaps of the week after the crash", gapTexts(week.Gaps), nil)
}
