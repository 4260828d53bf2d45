package overrides

import (
	"bytes"
	"slices"
	"time"
)

// A push adds the one that it replaces to the history. If two sides have pushed apart, the earlier of their last
// pushes is replaced by one that has never known it. This file adds that push, so that a rollback can apply it.

// reportOverruledFor is how long OverruledPushes has a push, unless another push follows.
const reportOverruledFor = 24 * time.Hour

// TakeReplacedPush returns, once, the last push that a record from another node has replaced, if that was before a
// time. Otherwise it returns nil.
func (t *Table) TakeReplacedPush(before time.Time) (replaced *Record) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.replacedAt.Before(before) {
		replaced, t.replacedPush = t.replacedPush, nil
	}
	return replaced
}

// KeepOverruled returns the records that add a replaced push to the history, or none if it has not been lost. They
// also give a new number to each push whose number the other side has used too.
func (t *Table) KeepOverruled(replaced *Record) ([]Record, error) {
	active, history := t.Policies(), t.History()
	isKnown := slices.ContainsFunc(history, func(p PastPush) bool { return p.Stamp == replaced.Stamp })
	hasAgedOut := len(history) > MaxPastPushes && replaced.Stamp < history[len(history)-1].Stamp
	if active == nil || isKnown || hasAgedOut || active.Files.equal(replaced.Files) {
		return nil, nil
	}
	changes, err := t.Archive(replaced)
	if err != nil {
		return nil, err
	}
	changes[0].Past.OverruledBy = active.Stamp
	slots := slices.Clone(changes)
	for _, slot := range t.historySlots() {
		if slot.Past != nil && !slices.ContainsFunc(changes, func(r Record) bool { return r.Key == slot.Key }) {
			slots = append(slots, slot)
		}
	}
	t.mu.Lock()
	last := max(t.pushes, replaced.Push)
	t.mu.Unlock()
	stampOf := map[int64]int64{AsPast(active).Push: active.Stamp} // by the number of the push
	for i, slot := range slots {
		p := slot.Past
		if stamp, isTaken := stampOf[p.Push]; p.Push != 0 && isTaken && stamp != p.Stamp {
			last++
			p.Push = last
			if i >= len(changes) || changes[i].Key != slot.Key {
				changes = append(changes, slot)
			}
		}
		stampOf[p.Push] = p.Stamp
	}
	return changes, nil
}

func (files Files) equal(other Files) bool {
	return slices.EqualFunc(files, other, func(a, b File) bool { return a.Name == b.Name && bytes.Equal(a.Text, b.Text) })
}

// OverruledPushes returns the pushes that KeepOverruled has recently added beneath the active one.
func (t *Table) OverruledPushes(now time.Time) (list []PastPush) {
	active := t.Policies()
	for _, slot := range t.historySlots() {
		if active == nil || slot.Past == nil || slot.Past.OverruledBy != active.Stamp {
			continue
		}
		if stored := t.get(slot.Kind, slot.Key); now.Sub(time.UnixMilli(stored.Stamp)) < reportOverruledFor {
			list = append(list, *slot.Past)
		}
	}
	return list
}
