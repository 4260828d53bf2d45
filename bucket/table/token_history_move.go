package table

import (
	"cmp"
	"slices"

	"github.com/stint-limiter/stint/bucket"
)

// The histories of token buckets (token_history.go) are part of a snapshot, and of the last export of a handoff.
// Replication omits them, because every spend changes them (token_history_recover.go).
//
// A history is true only together with the entries that it was exported with. So its layers are records of the
// export, but never entries of a table: an import takes them into memory, and the next import replaces them.
// Release 0.6.0 stores them as entries until they expire. It exports them without isLayer, so they are ignored.
//
//	ID.Key              layersKey
//	hash in ID.Entry    the position, from the lowest layer
//	start and end       layer.at and tokenHistory.until
//	value               the whole tokens of layer.height
//	data[layerPart]     their fraction, and the flags in the lowest bits
//	data[layerCounter]  the ID.Entry of the bucket

const (
	layerPart    = 3
	layerCounter = 4

	isLayer          = 1
	layerForReceipts = 2 // tokenHistory.servesReceipts
	layerFlagBits    = 2
)

// layersKey converts the ID.Key of a bucket to that of its layers, and back. Under the bucket's own key they
// could exceed maxKeyEntries.
func layersKey(key, counterEntry uint64) uint64 { return key ^ permitKey(ID{Entry: counterEntry}) }

// exportHistories adds the histories to the own generation of an export, as far as the importer has room.
func (p *Partition) exportHistories(export *Export, now bucket.Instant, shortWindows bool) {
	if p.pending == nil || len(p.pending.histories) == 0 {
		return
	}
	own := &export.Generations[0]
	room := MaxPartitionEntries - p.entryCount()
	for counter, h := range p.pending.histories {
		isWanted := now < h.until && (shortWindows || !counter.short())
		if isWanted && len(h.layers) <= room {
			own.Records = h.appendRecords(own.Records, now, counter)
			room -= len(h.layers)
		}
	}
	slices.SortFunc(own.Records, func(a, b Record) int {
		return cmp.Or(cmp.Compare(a.ID.Key, b.ID.Key), cmp.Compare(a.ID.Entry, b.ID.Entry))
	})
}

func (h *tokenHistory) appendRecords(records []Record, now bucket.Instant, counter ID) []Record {
	flags := uint64(isLayer)
	if h.servesReceipts {
		flags |= layerForReceipts
	}
	for position, l := range h.layers {
		id := ID{layersKey(counter.Key, counter.Entry), uint64(layerWindow)<<hashBits | uint64(position)}
		e := entry{id: id, header: uint64(fixed)}
		e.fixedBegin(l.at, h.until, firstHit, l.height.whole)
		r := e.record(now)
		r.Data[layerPart] = l.height.frac<<layerFlagBits | flags
		r.Data[layerCounter] = counter.Entry
		records = append(records, r)
	}
	return records
}

// importHistories replaces the partition's histories by those of an import. It ignores incomplete ones.
func (p *Partition) importHistories(saved []entry) {
	p.forgetHistories()
	var layers tokenLayers
	for i := range saved {
		e := &saved[i]
		if i > 0 && e.id.Key != saved[i-1].id.Key {
			layers = layers[:0]
		}
		counter := ID{layersKey(e.id.Key, e.data[layerCounter]), e.data[layerCounter]}
		next := layer{e.fixedStart(), tokenAmount{e.data[fixedHits], e.data[layerPart] >> layerFlagBits}}
		if e.data[layerPart]&isLayer == 0 || !layers.canAppend(next, counter) {
			continue
		}
		layers = append(layers, next)
		if next.height != allMissing || p.ensurePending().histories[counter] != nil {
			continue
		}
		if h := p.addHistory(counter, layers); h != nil {
			h.servesReceipts = e.data[layerPart]&layerForReceipts != 0
			h.until = e.fixedEnd()
		}
	}
}

// canAppend reports whether an imported layer is valid on top of these.
func (l tokenLayers) canAppend(next layer, counter ID) bool {
	if len(l) == maxLayers || next.height.frac >= uint64(counter.Window().Micros()) {
		return false
	}
	isLater := len(l) == 0 || l.lastSpend() < next.at
	return isLater && l.height().less(next.height)
}
