package snapshot

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"runtime"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/node/internal/cluster/hashkey"
	"github.com/stint-limiter/stint/node/internal/cluster/hold"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var (
	noon  = time.Date(2026, 11, 22, 12, 0, 0, 0, time.UTC)
	ours  = Cluster{HashKey: 7, Partitions: 4093, Constants: "partitions=4093 factor=100"}
	three = []Partition{
		{Index: 0, Version: hold.Version{Epoch: 3, StartID: 11, Seq: 5}, Entries: []byte("first lines")},
		{Index: 7, Version: hold.Version{Epoch: 1 << 60, StartID: 12, Seq: 1 << 50}, After: 300 * time.Millisecond, Entries: []byte{}},
		{Index: 4092, Version: hold.Version{Epoch: 9, StartID: 13}, After: 2 * time.Second, Entries: bytes.Repeat([]byte{0xff}, 100)},
	}
)

// written writes a snapshot in a new directory, and returns its path.
func written(t *testing.T, ps ...Partition) string {
	t.Helper()
	path := Path(t.TempDir(), "n0")
	rewrite(t, path, ps...)
	return path
}

func rewrite(t *testing.T, path string, ps ...Partition) {
	t.Helper()
	if err := Create(path, Header{ours, "n0", noon, false}, ps...); err != nil {
		t.Fatal(err)
	}
	if st, err := os.Stat(path); err != nil || st.Mode() != 0o600 {
		t.Fatalf("%v, %v: want it for the owner only", st, err)
	}
}

// all reads everything in the snapshot at path.
func all(path string, want Cluster, now time.Time) (Info, []Partition, []time.Duration, error) {
	var ps []Partition
	var ages []time.Duration
	info, err := Read(path, want, now, func(p *Partition, age time.Duration) error {
		q := *p
		q.Entries = bytes.Clone(p.Entries)
		ps, ages = append(ps, q), append(ages, age)
		return nil
	})
	return info, ps, ages, err
}

func files(t *testing.T, path string) (names string) {
	t.Helper()
	list, err := os.ReadDir(filepath.Dir(path))
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range list {
		names += e.Name() + " "
	}
	return strings.TrimSpace(names)
}

func TestWhatWasWrittenIsRead(t *testing.T) {
	path := written(t, three...)
	info, ps, ages, err := all(path, ours, noon.Add(time.Minute))
	if err != nil || !reflect.DeepEqual(ps, three) {
		t.Fatalf("%v\n got %v\nwant %v", err, ps, three)
	}
	if info.Header != (Header{ours, "n0", noon, false}) || info.Used != 3 || info.Lost != 0 || info.Age != time.Minute || info.ClockBack || info.SetAside != "" {
		t.Errorf("Read() = %+v; want the written header, 3 partitions and an age of a minute", info)
	}
	if want := []time.Duration{time.Minute, time.Minute - 300*time.Millisecond, 58 * time.Second}; !reflect.DeepEqual(ages, want) {
		t.Errorf("ages %v, want %v: each partition has its own", ages, want)
	}
	if got := files(t, path); got != "n0.snapshot" {
		t.Errorf("left in the directory: %s; want only the snapshot", got)
	}
}

func TestAnEmptySnapshot(t *testing.T) {
	if info, ps, _, err := all(written(t), ours, noon); err != nil || len(ps) != 0 || info.Used != 0 {
		t.Errorf("Read() = %+v, %v; want no partitions and no error", info, err)
	}
}

// The old snapshot stays if the new one cannot be written, and after a crash.
func TestOldSnapshotStays(t *testing.T) {
	path := written(t, three[0])
	still := func(when string, want int) {
		t.Helper()
		if _, ps, _, err := all(path, ours, noon); err != nil || len(ps) != want {
			t.Errorf("%s: %d partitions, %v; want %d", when, len(ps), err, want)
		}
	}
	if err := Create(path, Header{ours, "n0", noon, false}, three[1], three[0]); err == nil {
		t.Error("partitions in another order were accepted")
	}
	still("after it was given up", 1)
	if got := files(t, path); got != "n0.snapshot" {
		t.Errorf("left in the directory: %s; want only the snapshot", got)
	}
	// A crash leaves an unfinished snapshot behind.
	if err := os.WriteFile(path+".new", bytes.Repeat([]byte("x"), 1<<16), 0o600); err != nil {
		t.Fatal(err)
	}
	still("after a crash", 1)
	rewrite(t, path, three...)
	still("after the next", 3)
	if got := files(t, path); got != "n0.snapshot" {
		t.Errorf("left in the directory: %s; want only the snapshot", got)
	}
}

func TestWriterRefusesBadPartitions(t *testing.T) {
	for _, p := range []Partition{
		{Index: -1}, {Index: 4093}, {Index: 1 << 16},
		{Index: 1, Entries: make([]byte, MaxEntryBytes+1)},
		{Index: 1, After: -time.Microsecond},
		{Index: 0}, // again
	} {
		path := Path(t.TempDir(), "n0")
		if err := Create(path, Header{ours, "n0", noon, false}, Partition{}, p); err == nil {
			t.Errorf("partition %d with %d bytes accepted", p.Index, len(p.Entries))
		}
		if got := files(t, path); got != "" {
			t.Errorf("left in the directory: %s; want nothing", got)
		}
	}
	if err := Create(Path(t.TempDir(), "n0"), Header{ours, strings.Repeat("n", 256), noon, false}); err == nil {
		t.Error("a name of 256 bytes accepted")
	}
}

// A partition may be as large as package bucket allows.
func TestTheLargestPartitionFits(t *testing.T) {
	big := Partition{Index: 1, Entries: bytes.Repeat([]byte{1, 2, 3, 4}, MaxEntryBytes/4)}
	if _, ps, _, err := all(written(t, big), ours, noon); err != nil || len(ps) != 1 || !bytes.Equal(ps[0].Entries, big.Entries) {
		t.Errorf("%d partitions, %v; want the large partition", len(ps), err)
	}
}

// The largest partition that package bucket makes fits into a block.
func TestMaxEntryBytesIsLargeEnough(t *testing.T) {
	ls := &table.Export{Retired: make([]table.RetiredGeneration, 8)}
	for range 4 {
		ls.Generations = append(ls.Generations, table.GenerationExport{Records: make([]table.Record, table.MaxPartitionEntries/4)})
	}
	if n := len(table.AppendExport(nil, ls)); n > MaxEntryBytes {
		t.Errorf("%d bytes, and a block has room for %d", n, MaxEntryBytes)
	}
}

// Whichever byte is wrong, only undamaged partitions are used, the file is renamed, and the loss is
// counted.
func TestAnyDamagedByte(t *testing.T) {
	good, err := os.ReadFile(written(t, three...))
	if err != nil {
		t.Fatal(err)
	}
	path := Path(t.TempDir(), "n0")
	try := func(what string, b []byte) Info {
		t.Helper()
		if err := os.WriteFile(path, b, 0o600); err != nil {
			t.Fatal(err)
		}
		info, ps, _, err := all(path, ours, noon)
		if !errors.Is(err, ErrDamaged) && !errors.Is(err, ErrForeign) {
			t.Fatalf("%s: %v; want ErrDamaged or ErrForeign", what, err)
		}
		for i, p := range ps {
			for _, w := range three {
				if w.Index == p.Index && !reflect.DeepEqual(p, w) {
					t.Fatalf("%s: partition %d is used, as %v", what, i, p)
				}
			}
		}
		if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
			t.Fatalf("%s: not set aside", what)
		}
		if aside, err := os.ReadFile(info.SetAside); err != nil || !bytes.Equal(aside, b) {
			t.Fatalf("%s: set aside as %q: %v", what, info.SetAside, err)
		}
		if err := os.Remove(info.SetAside); err != nil {
			t.Fatal(err)
		}
		if info.Used != len(ps) || info.Used > 3 || (info.Header.Node != "" && info.Used < 3 && info.Used+info.Lost < 3) {
			t.Fatalf("%s: used %d, lost %d; want all 3 partitions accounted for", what, info.Used, info.Lost)
		}
		return info
	}
	for i := range good {
		b := bytes.Clone(good)
		b[i] ^= 0x41
		try(fmt.Sprintf("byte %d is wrong", i), b)
	}
	for i := range good {
		try(fmt.Sprintf("only %d bytes", i), good[:i])
	}
	try("more after its end", append(bytes.Clone(good), 0))
	// Damage within one partition does not affect the others.
	at := bytes.Index(good, []byte("first lines"))
	b := bytes.Clone(good)
	b[at]++
	if info := try("one line is wrong", b); info.Used != 2 || info.Lost != 1 {
		t.Errorf("used %d, lost %d; want 2 and 1", info.Used, info.Lost)
	}
	// Damage in a length loses all partitions behind it.
	b = bytes.Clone(good)
	b[at-4]++
	if info := try("a length is wrong", b); info.Used != 0 || info.Lost != 3 {
		t.Errorf("used %d, lost %d; want 0 and 3", info.Used, info.Lost)
	}
	// If a block is missing or there twice, the checksums of all blocks are right.
	second := bytes.Index(good[at:], []byte(partMagic)) + at
	block := good[at-partHeadSize : second]
	try("one is missing", append(bytes.Clone(good[:second-len(block)]), good[second:]...))
	if info := try("one is there twice", append(append(bytes.Clone(good[:second]), block...), good[second:]...)); info.Used != 3 {
		t.Errorf("used %d, want 3", info.Used)
	}
}

// If `use` refuses the entries of a partition, they count as lost and the file as damaged.
func TestEntriesRefusedByTheReader(t *testing.T) {
	path := written(t, three...)
	info, err := Read(path, ours, noon, func(p *Partition, _ time.Duration) error {
		if p.Index == 7 {
			return errors.New("not lines")
		}
		return nil
	})
	if !errors.Is(err, ErrDamaged) || info.Used != 2 || info.Lost != 1 || !strings.Contains(info.SetAside, "n0.snapshot.damaged-2026") {
		t.Errorf("Read() = %+v, %v; want ErrDamaged, 2 used, 1 lost, and the file set aside", info, err)
	}
}

// The hash key comes back from any file that Read would use, and from no other.
func TestSnapshotWithAHashKey(t *testing.T) {
	path, with := Path(t.TempDir(), "n0"), ours
	with.Key = hashkey.Derive([]byte("a secret"))
	for _, c := range []Cluster{with, ours} {
		if err := Create(path, Header{c, "n0", noon, false}, three[0]); err != nil {
			t.Fatal(err)
		}
		if info, ps, _, err := all(path, c, noon); err != nil || info.Header != (Header{c, "n0", noon, false}) || len(ps) != 1 {
			t.Errorf("Read() = %+v, %v; want the written header and one partition", info, err)
		}
		if h, err := ReadHeader(path, noon); err != nil || h.Cluster != c {
			t.Errorf("ReadHeader() = %+v, %v; want the written cluster", h, err)
		}
		if _, err := ReadHeader(path, noon.Add(MaxAge+time.Hour)); !errors.Is(err, ErrOld) {
			t.Errorf("too old: %v; want ErrOld", err)
		}
		b, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		// The first release reads version 1 alone, and has only public keys and those of files.
		if version := b[8]; version != 1 && c.Key == hashkey.Public {
			t.Errorf("version %d; want 1 for the public hash key", version)
		}
		for i := range headerFixed + len(c.Constants) {
			damaged := bytes.Clone(b)
			damaged[i]++
			if err := os.WriteFile(path, damaged, 0o600); err != nil {
				t.Fatal(err)
			}
			if h, err := ReadHeader(path, noon); err == nil {
				t.Errorf("byte %d is wrong, and it read %+v; want an error", i, h)
			}
			if err := os.WriteFile(path, b[:i], 0o600); err != nil {
				t.Fatal(err)
			}
			if h, err := ReadHeader(path, noon); err == nil {
				t.Errorf("of %d bytes it read %+v; want an error", i, h)
			}
		}
	}
}

func TestSnapshotOfAnotherCluster(t *testing.T) {
	change := func(f func(*Cluster)) Cluster { c := ours; f(&c); return c }
	for _, c := range []struct {
		want Cluster
		says string
	}{
		{change(func(c *Cluster) { c.HashKey++ }), "hash key differs"},
		{change(func(c *Cluster) { c.Partitions = 8191 }), "4093 partitions, want 8191"},
		{change(func(c *Cluster) { c.Constants = "partitions=4093 factor=50" }), "factor=50"},
	} {
		path := written(t, three...)
		info, ps, _, err := all(path, c.want, noon)
		if !errors.Is(err, ErrForeign) || !strings.Contains(err.Error(), c.says) || len(ps) != 0 {
			t.Errorf("%q: %v, %d partitions; want ErrForeign", c.says, err, len(ps))
		}
		if info.SetAside != path+".foreign-20261122T120000Z" || files(t, path) != "n0.snapshot.foreign-20261122T120000Z" {
			t.Errorf("%q: set aside as %s; there is %s", c.says, info.SetAside, files(t, path))
		}
	}
	// Another release may have another format, except for the first ten bytes.
	path := written(t)
	b := append([]byte(magic), 3, 0)
	if err := os.WriteFile(path, append(b, bytes.Repeat([]byte{9}, 100)...), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, _, _, err := all(path, ours, noon); !errors.Is(err, ErrForeign) || !strings.Contains(err.Error(), "version 3") {
		t.Errorf("a later version: %v; want ErrForeign", err)
	}
}

func TestAge(t *testing.T) {
	path := written(t, three...)
	info, ps, ages, err := all(path, ours, noon.Add(-time.Hour))
	if err != nil || !info.ClockBack || info.Age != 0 || len(ps) != 3 || ages[0] != 0 || ages[2] != 0 {
		t.Errorf("a clock that went back: %+v, ages %v, %v; want ClockBack, and ages of 0", info, ages, err)
	}
	_, ps, _, err = all(path, ours, noon.Add(MaxAge))
	if err != nil || len(ps) != 3 {
		t.Errorf("at the most: %d partitions, %v; want 3", len(ps), err)
	}
	info, ps, _, err = all(path, ours, noon.Add(MaxAge+time.Microsecond))
	if !errors.Is(err, ErrOld) || len(ps) != 0 || info.SetAside != "" {
		t.Errorf("too old: %d partitions, %+v, %v; want ErrOld", len(ps), info, err)
	}
}

func TestNothingToRead(t *testing.T) {
	if _, _, _, err := all(Path(t.TempDir(), "n0"), ours, noon); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("no file: %v; want fs.ErrNotExist", err)
	}
	if info, _, _, err := all(t.TempDir(), ours, noon); err == nil || info.SetAside != "" {
		t.Errorf("a directory: %v; want an error, and nothing set aside", err)
	}
}

// A length is checked before anything is allocated for it.
func TestLengthIsCheckedBeforeAllocation(t *testing.T) {
	good, err := os.ReadFile(written(t, three[0]))
	if err != nil {
		t.Fatal(err)
	}
	at := bytes.Index(good, []byte(partMagic))
	lie := func(entries uint32) []byte {
		b := bytes.Clone(good)
		binary.LittleEndian.PutUint32(b[at+40:], entries)
		return b
	}
	for _, entries := range []uint32{MaxEntryBytes + 1, MaxEntryBytes, 1 << 31, 1<<32 - 1} {
		b := lie(entries)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		if _, _, err := read(bytes.NewReader(b), ours, nil); !errors.Is(err, ErrDamaged) {
			t.Errorf("%d: %v; want ErrDamaged", entries, err)
		}
		runtime.ReadMemStats(&after)
		if n := after.TotalAlloc - before.TotalAlloc; n > 1<<20 {
			t.Errorf("%d: %d bytes allocated for a file of %d; want at most 1 MiB", entries, n, len(b))
		}
	}
	// The file may be as long as the length says, and the length still too large for a partition.
	b := append(lie(MaxEntryBytes + 1)[:at+partHeadSize], make([]byte, MaxEntryBytes+1)...)
	b = binary.LittleEndian.AppendUint32(b, checksum(b[at:]))
	_, _, err = read(bytes.NewReader(b), ours, func(*Partition) error {
		t.Error("a partition that is too large was used")
		return nil
	})
	if !errors.Is(err, ErrDamaged) {
		t.Error(err)
	}
}

// read is Read for a snapshot in memory.
func read(in io.Reader, want Cluster, use func(*Partition) error) (used, lost int, err error) {
	r := newReader(in)
	h, count, err := r.header()
	if err == nil {
		err = h.checkCluster(want)
	}
	if err != nil {
		return 0, 0, err
	}
	return r.partitions(h, count, use)
}

func TestPrepareDir(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "a", "b")
	if err := PrepareDir(dir); err != nil {
		t.Fatal(err)
	}
	if st, err := os.Stat(dir); err != nil || st.Mode().Perm() != 0o700 {
		t.Errorf("Stat() = %v, %v; want mode 0700", st, err)
	}
	if list, _ := os.ReadDir(dir); len(list) != 0 {
		t.Errorf("left in it: %v; want nothing", list)
	}
	file := filepath.Join(dir, "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, bad := range []string{file, filepath.Join(file, "below")} {
		if err := PrepareDir(bad); err == nil {
			t.Errorf("%s accepted", bad)
		}
	}
}

func FuzzRead(f *testing.F) {
	dir := f.TempDir()
	if err := Create(Path(dir, "n0"), Header{ours, "n0", noon, false}, three...); err != nil {
		f.Fatal(err)
	}
	good, err := os.ReadFile(Path(dir, "n0"))
	if err != nil {
		f.Fatal(err)
	}
	f.Add(good)
	f.Add(good[:100])
	f.Add([]byte(magic))
	f.Fuzz(func(t *testing.T, b []byte) {
		last := -1
		used, lost, err := read(bytes.NewReader(b), ours, func(p *Partition) error {
			if p.Index <= last || p.Index >= ours.Partitions || len(p.Entries) > MaxEntryBytes || p.After < 0 {
				t.Errorf("partition %d after %d, offset %v, with %d bytes", p.Index, last, p.After, len(p.Entries))
			}
			last = p.Index
			return nil
		})
		if (err == nil && lost > 0) || used < 0 || lost < 0 {
			t.Errorf("read() = %d, %d, %v; want an error if anything was lost, and no negative count", used, lost, err)
		}
	})
}
