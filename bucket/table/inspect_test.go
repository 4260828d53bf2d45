package table

import "github.com/stint-limiter/stint/bucket"

// Methods of a partition that only tests need.

// A GenerationInfo summarizes one generation of a partition.
type GenerationInfo struct {
	Name    GenerationName
	Seq     uint64 // rises with every change of the generation
	Entries int
}

// Generations lists the partition's generations, the own generation first.
func (p *Partition) Generations() []GenerationInfo {
	p.mu.Lock()
	defer p.mu.Unlock()
	hs := []GenerationInfo{p.own.info()}
	for _, h := range p.others {
		hs = append(hs, h.info())
	}
	return hs
}

func (h *generation) info() GenerationInfo { return GenerationInfo{h.name, h.seq, h.count} }

// Prepare is PrepareInto with new memory.
func (p *Partition) Prepare(now bucket.Instant, ls *Export) (*Prepared, error) {
	pr := new(Prepared)
	if err := p.PrepareInto(pr, now, ls); err != nil {
		return nil, err
	}
	return pr, nil
}
