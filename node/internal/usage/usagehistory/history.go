package usagehistory

import (
	"log/slog"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stint-limiter/stint/node/internal/sys/datafile"
	"github.com/stint-limiter/stint/node/internal/usage"
)

// A blockID names a block.
type blockID struct {
	Run   RunID `json:"run"`
	Unit  Unit  `json:"unit"`
	Start int64 `json:"start"` // Unix seconds
	// Serial tells apart the slices of one second, and the blocks of a legacy run for one time.
	Serial uint64 `json:"serial,omitempty"`
}

// parent returns the name of the block of a coarser unit that includes this one.
func (id blockID) parent(u Unit) blockID {
	return blockID{Run: id.Run, Unit: u, Start: u.startOf(id.Start)}
}

// A block is an entry of the index of a history.
type block struct {
	blockID
	slices, entries, size int
	// arrival numbers the blocks in the order in which this node received them.
	arrival uint64
	data    []byte // nil once it is in the database
	// isReplicated is set once another node is known to have had it.
	isReplicated bool
}

// describe returns the index entry of a stored block, without its data. A block with a damaged
// header counts no slices, so that a report uses a replica.
func describe(id blockID, data []byte) block {
	c, _ := unpack(data)
	return block{blockID: id, slices: c.slices * min(len(c.shards), 1), entries: c.entries, size: len(data)}
}

// A Config describes the history of one node.
type Config struct {
	Self RunID
	// Path is the file in which blocks are kept. If it is empty, they are kept in memory.
	Path string
	// MaxInMemory bounds the bytes of a file that takes the node's memory, as on a tmpfs. It is 0 for a disk.
	MaxInMemory int64
	// LastRun is the node's last run that has saved a file, under any name. Its Start is 0 if only the name is known.
	LastRun RunID
	// HasLostFile says that the file of LastRun is gone.
	HasLostFile bool
	// MayImport reports whether the file of another node name in the directory is to be read. nil: all are.
	MayImport func(node string) bool
	// Imported is called once all of such a file is saved in this one. It may be nil.
	Imported func(node string)
	// Keys is the number of customers for which the history is exact.
	Keys int
	// Replicas is the number of other nodes that keep each run.
	Replicas int
	Recorder *usage.Recorder
	// Customers is called for each slice. It may be nil.
	Customers func() Customers
	// LimitsLogins may be nil.
	LimitsLogins usage.LoginTest
	// SawExit reports whether this node could reach the run with a start until its process ended. It may be nil.
	SawExit func(start uint64) bool
	Log     *slog.Logger
}

// A History keeps the blocks of this node and replicas of others'. It is safe for concurrent use.
type History struct {
	Config
	disk     *disk         // nil if the history is only in memory
	inFlight chan struct{} // a semaphore for the requests that are being handled
	saveDue  chan struct{}
	// journal is nil until the first commit, and after a failed save. It is only for the goroutine that saves.
	journal *journal
	// imported has the arguments for Config.Imported. It is only for the goroutine that saves.
	imported []string

	// These bounds follow from Config.Keys.
	capacity usage.Capacity // of one block
	memory   int64          // for the blocks that are not on disk, in bytes

	// unidentifiedUntil is the end of the last second that RecordUnidentified has recorded.
	unidentifiedUntil atomic.Int64

	// reading is read-locked while blocks are read outside mu, which prevents their eviction from disk.
	reading sync.RWMutex

	// rotating is held while a slice is neither in the recorder nor in a block. It is locked before mu.
	rotating sync.Mutex

	mu       sync.Mutex // protects the rest
	runs     runSet
	blocks   map[blockID]*block
	arrivals uint64
	// bytes is the size of all blocks, and unsavedBytes of those in memory.
	bytes, unsavedBytes int64
	horizons            horizons // of eviction
	overflow            Overflow
	costFaults          []CostFault        // sorted
	incoming            map[blockID][]byte // blocks of which some chunks have arrived
	saving              saveState
	skewedUntil         int64          // the end of the last period that RecordSkew has recorded
	incidentIDs         []string       // of the latest incidents, the oldest first
	seenLive            map[RunID]bool // the runs that this one has had as live members, until they are gone
}

// New returns an empty history that begins now. It does not touch the disk yet.
func New(c Config, now time.Time) *History {
	h := &History{
		Config:   c,
		inFlight: make(chan struct{}, maxConcurrentRequests),
		saveDue:  make(chan struct{}, 1),
		runs:     runSet{},
		blocks:   map[blockID]*block{},
		incoming: map[blockID][]byte{},
		seenLive: map[RunID]bool{},
	}
	h.capacity = Capacity(c.Keys)
	h.memory = h.scaled(maxMemory)
	h.runs[c.Self] = &run{RunID: c.Self, Began: now.Unix(), Through: now.Unix(), BooksColumns: true}
	if c.Path != "" {
		size := h.scaled(MaxFile) * int64(1+c.Replicas)
		if volume, ok := datafile.VolumeSize(filepath.Dir(c.Path)); ok {
			size = fitVolume(size, volume)
		}
		h.disk = &disk{path: c.Path, node: c.Self.Node, max: size, log: c.Log}
		if c.MaxInMemory > 0 {
			h.disk.max = min(size, fitMemory(c.MaxInMemory, h.disk.size()))
		}
	}
	return h
}

// fitVolume lowers the size of the file so that the snapshot has room on the same volume. It stays at
// least MaxFile, because a file that was written with that size must open whole.
func fitVolume(size, volume int64) int64 { return min(size, max(volume/4*3, MaxFile)) }

// fitMemory returns the first multiple of a bound that holds the stored file. A file never shrinks, so evicting the
// blocks of a larger one would free no memory.
func fitMemory(bound, stored int64) int64 { return max((stored+bound-1)/bound, 1) * bound }

// scaled returns a size for the default number of customers, raised for this history's.
func (h *History) scaled(bytes int64) int64 { return bytes * int64(max(h.Keys, DayKeys)) / DayKeys }

// Rotate ends a slice of the recorder, and stores it as a block.
func (h *History) Rotate(now time.Time) {
	h.rotating.Lock()
	defer h.rotating.Unlock()
	h.addSlice(new(h.Recorder.Rotate(now)))
}

// Wake ends the run's idle state. If it reports true, save and replicate at once: until then, a crash
// is taken to have lost nothing.
func (h *History) Wake() (wasIdle bool) {
	h.rotating.Lock()
	defer h.rotating.Unlock()
	h.mu.Lock()
	defer h.mu.Unlock()
	self := h.runs[h.Self]
	wasIdle = self.isIdle()
	if wasIdle {
		self.WokeAt, h.saving.dirty = self.IdleAt, true
	}
	return wasIdle
}

// LeaveRunning notes that this run has saved running requests. Reports have a gap until another calls Resume.
func (h *History) LeaveRunning() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.runs[h.Self].LeftRunning, h.saving.dirty = true, true
}

// Resume notes that this run will record the requests that the run with a start has saved.
func (h *History) Resume(start uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	self := h.runs[h.Self]
	self.Resumed, h.saving.dirty = append(self.Resumed, start), true
}

// End is the last Rotate of a node that stops.
func (h *History) End(now time.Time) {
	h.Rotate(now)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.runs[h.Self].Ended = true
	h.saving.dirty = true
}

func (h *History) addSlice(s *usage.Slice) {
	var data []byte
	if len(s.Rules) > 0 {
		data = pack(h.booked(s), 1)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	self := h.runs[h.Self]
	wasIdle := self.isIdle()
	if len(s.Rules) > 0 {
		id := h.sliceID(s)
		h.put(id, data)
		h.noteOverflow(s.InexactRules(), s.Ends)
		h.noteAssumed(s.Entries, s.Ends)
		self.addRules(s.Rules)
		self.addSlices(Day.startOf(id.Start), 1)
		h.evictToFit(false)
	}
	self.Through = max(self.Through, s.Ends.Unix())
	if len(s.Rules) == 0 && !s.HasRunning {
		self.IdleAt = self.Through
		h.saving.dirty = h.saving.dirty || !wasIdle
	}
}

// sliceID names the block of a slice. If the clock was set back, the slice does not go into a minute
// that may have been summed already.
func (h *History) sliceID(s *usage.Slice) blockID {
	start := max(middleOf(s).Unix(), Minute.startOf(h.runs[h.Self].Through))
	return blockID{Run: h.Self, Unit: sliceUnit, Start: start, Serial: h.arrivals + 1}
}

// withoutRuleNames returns the sums of a slice with the names of rules removed from its keys.
func withoutRuleNames(s *usage.Slice) usage.Sums {
	if !slices.ContainsFunc(s.Entries, func(e usage.Entry) bool { return usage.HasRuleName(e.Key) }) {
		return s.Sums
	}
	total := usage.NewTotalFor(usage.Capacity{}).ByCalendar()
	total.Add(&s.Sums)
	return total.All()
}

// put adds a block that is not on disk yet, unless the history has it.
func (h *History) put(id blockID, data []byte) {
	if h.blocks[id] != nil {
		return
	}
	h.index(describe(id, data)).data = data
	h.unsavedBytes += int64(len(data))
	h.saving.dirty = true
}

func (h *History) index(b block) *block {
	h.arrivals++
	b.arrival = h.arrivals
	h.blocks[b.blockID] = &b
	h.bytes += int64(b.size)
	return &b
}

func (h *History) unindex(b *block) {
	delete(h.blocks, b.blockID)
	h.bytes -= int64(b.size)
	h.unsavedBytes -= int64(len(b.data))
}

// isCovered reports whether the history has a coarser block, up to a unit, that includes this one.
func (h *History) isCovered(id blockID, upTo Unit) bool {
	for _, u := range id.Unit.coarser(upTo) {
		if h.blocks[id.parent(u)] != nil {
			return true
		}
	}
	return false
}

// cover returns blocks that count each request of a time range exactly once. They have the unit u,
// or a finer one where a run has not rolled them up. A legacy run has every unit for all
// its requests.
func (h *History) cover(u Unit, from, to int64, hasRun func(RunID) bool) []block {
	var list []block
	for id, b := range h.blocks {
		if start := u.startOf(id.Start); start < from || start >= to || !hasRun(id.Run) {
			continue
		}
		isLegacyQuarter := u == quarter && id.Unit == Minute && id.Run.isLegacy()
		if id.Unit == u || isLegacyQuarter || (!id.Run.isLegacy() && id.Unit.isWithin(u) && !h.isCovered(id, u)) {
			list = append(list, *b)
		}
	}
	return list
}

// read calls f with the data of blocks, which is valid until f returns. A block that cannot be read
// has none, and the error says why. The caller holds h.reading.
func (h *History) read(blocks []block, f func(data [][]byte)) error {
	data := make([][]byte, len(blocks))
	var stored []blockID
	for i, b := range blocks {
		data[i] = b.data
		if b.data == nil {
			stored = append(stored, b.blockID)
		}
	}
	if len(stored) == 0 {
		f(data)
		return nil
	}
	isRead := false
	err := h.disk.read(stored, func(found [][]byte) {
		all := make([][]byte, len(data))
		for i := range data {
			all[i] = data[i]
			if data[i] == nil {
				all[i], found = found[0], found[1:]
			}
		}
		f(all)
		isRead = true
	})
	if !isRead {
		f(data)
	}
	return err
}

// begins returns when the history begins, as precisely as is known, or 0 if it is empty.
func (h *History) begins() int64 {
	var oldest [unitCount]int64
	for id := range h.blocks {
		for u := range unitCount {
			if id.Unit.isWithin(u) {
				oldest[u] = earlier(oldest[u], u.startOf(id.Start))
			}
		}
	}
	begins := oldest[Day]
	// Refine it to the first hour of that day and the first minute of that hour, if those are retained.
	for u := Day; u > Minute; u-- {
		if finer := oldest[u-1]; u.startOf(finer) == begins {
			begins = finer
		}
	}
	return begins
}
