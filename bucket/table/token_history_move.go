package table

import (
	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table/internal/counter"
)

// The histories of token buckets (token_history.go) are part of a snapshot, and of the last export of a handoff.
// Replication omits them, because every spend changes them (token_history_recover.go).
//
// Invariant: a partition has a history only together with the entries that it was exported with, because beside any
// others it could refund too much. So each layer travels as a record of the export, but never becomes an entry of
// a table. An import drops all histories, and takes into memory those whose layers rise in order to a top layer.
//
// The record of a layer has the form of a fixed window, so that an import moves its instants to the new clock:
//
//	ID.Key              layersKey
//	hash in ID.Entry    the position, from the lowest layer
//	start and end       Layer.At and tokenHistory.until
//	value               the whole tokens of Layer.Height
//	layerPart           their fraction, and the flags in the lowest bits
//	layerCounter        the ID.Entry of the bucket
//
// For example, a bucket refills 10 tokens a second. It is exported at 4 s, and imported by a node whose clock then
// shows 64 s. TestAHistoryMovesAsOneRecordForEachLayer runs it.
//
//	                              record                                      imported layer
//	0 s   a job reserves 100      position 0, began 4 s ago, value 80         at 60 s, height 80
//	2 s   a job reserves 100      position 1, began 2 s ago, value 170        at 62 s, height 170
//	3 s   a check spends 50       position 2, began 1 s ago, AllMissing       at 63 s, the top layer
//
// A height is what the bucket lacked when the next spend came: 100 - 20, and then 180 - 10. Without the last record
// the history has no top, and is ignored.

const (
	layerPart    = counter.Extra1
	layerCounter = counter.Extra2

	// isLayer tells a layer from the other records with its window: spacings (export_spacings.go), and
	// unflagged layers (import_formats.go).
	isLayer          = 1
	layerForReceipts = 2 // tokenHistory.servesReceipts
	layerFlagBits    = 2
)

// layersKey converts the ID.Key of a bucket to that of its layers, and back. Under the bucket's own key they
// could exceed maxKeyEntries.
func layersKey(key, counterEntry uint64) uint64 { return key ^ permitKey(ID{Entry: counterEntry}) }

// A savedLayer is one layer of a history on its way to another holder.
type savedLayer struct {
	counter.Layer
	counterID ID // of the bucket
	// These two are those of the tokenHistory.
	until          bucket.Instant
	servesReceipts bool
}

// record encodes the layer at a position of its history.
func (l *savedLayer) record(now bucket.Instant, position int) Record {
	id := ID{
		Key:   layersKey(l.counterID.Key, l.counterID.Entry),
		Entry: uint64(layerWindow)<<hashBits | uint64(position),
	}
	e := counter.New(id, counter.Fixed)
	e.BeginFixed(l.At, l.until, counter.FirstHit, l.Height.Whole)

	r := e.Record(now)
	r.Data[layerPart] = l.Height.Frac<<layerFlagBits | isLayer
	if l.servesReceipts {
		r.Data[layerPart] |= layerForReceipts
	}
	r.Data[layerCounter] = l.counterID.Entry
	return r
}

// layerIn decodes an imported auxLayer. ok is false if it lacks the flag isLayer.
func layerIn(e *entry) (l savedLayer, ok bool) {
	part, counterEntry := e.Extra(layerPart), e.Extra(layerCounter)
	l.At = e.FixedStart()
	l.Height = counter.Tokens{Whole: e.FixedValue(), Frac: part >> layerFlagBits}
	l.counterID = ID{Key: layersKey(e.ID.Key, counterEntry), Entry: counterEntry}
	l.until = e.FixedEnd()
	l.servesReceipts = part&layerForReceipts != 0
	return l, part&isLayer != 0
}

// exportHistories adds the histories of the buckets in some sections to the own generation of an export, as far as
// the importer has room.
func (p *Partition) exportHistories(export *Export, now bucket.Instant, shortWindows bool, sections *sectionSet) {
	if p.memory == nil || len(p.memory.histories) == 0 {
		return
	}
	own := &export.Generations[0]
	room := MaxPartitionEntries - p.entryCount()
	for counterID, h := range p.memory.histories {
		isBucketExported := (shortWindows || !isShort(counterID)) && sections.has(sectionOf(counterID.Key))
		if !isBucketExported || now >= h.until || len(h.layers) > room {
			continue
		}
		for position, layer := range h.layers {
			saved := savedLayer{Layer: layer, counterID: counterID, until: h.until, servesReceipts: h.servesReceipts}
			own.Records = append(own.Records, saved.record(now, position))
		}
		room -= len(h.layers)
	}
	own.sort()
}

// importHistories replaces the partition's histories by those of an import. saved is sorted by ID, so the layers of
// one bucket are adjacent, lowest first.
func (p *Partition) importHistories(saved []entry) {
	p.forgetHistories()
	var layers counter.Layers // of the current bucket, so far
	for i := range saved {
		if isNextBucket := i > 0 && saved[i].ID.Key != saved[i-1].ID.Key; isNextBucket {
			layers = layers[:0]
		}
		next, ok := layerIn(&saved[i])
		if !ok || !layers.CanAppend(next.Layer, next.counterID.Window()) {
			continue
		}
		layers = append(layers, next.Layer)
		isTop := next.Height == counter.AllMissing
		if !isTop || p.ensureMemory().histories[next.counterID] != nil {
			continue
		}
		if h := p.addHistory(next.counterID, layers); h != nil {
			h.until, h.servesReceipts = next.until, next.servesReceipts
		}
	}
}
