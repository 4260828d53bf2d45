package table

import "github.com/stint-limiter/stint/bucket"

// What only tests ask of a partition.

// A HistoryInfo says how far a partition's copy of a history reaches.
type HistoryInfo struct {
	Name    HistoryName
	Seq     uint64 // rises with every change of the history
	Entries int
}

// Histories lists the partition's histories, the own one first.
func (p *Partition) Histories() []HistoryInfo {
	p.mu.Lock()
	defer p.mu.Unlock()
	hs := []HistoryInfo{p.own.info()}
	for _, h := range p.others {
		hs = append(hs, h.info())
	}
	return hs
}

func (h *history) info() HistoryInfo { return HistoryInfo{h.name, h.seq, h.count} }

// Prepare is PrepareInto with new memory.
func (p *Partition) Prepare(now bucket.Instant, ls *Export) (*Prepared, error) {
	pr := new(Prepared)
	if err := p.PrepareInto(pr, now, ls); err != nil {
		return nil, err
	}
	return pr, nil
}
