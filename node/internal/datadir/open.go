package datadir

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/roster"
	"github.com/stint-limiter/stint/node/internal/cluster/snapshot"
	"github.com/stint-limiter/stint/node/internal/sys/datafile"
)

// A Dir is what a node has found under --data. The zero value is for a node without --data.
type Dir struct {
	*Unread
	*Memory
	// OverlappedAtStart is Overlapping at the time when the node chose what to inherit.
	OverlappedAtStart []string
}

// Open gives a node the files that it has written under another host name. It then calls reserve, which must lock
// the node's snapshot. Files that cannot be inherited are no error, and stay unread.
func Open(dir string, n Node, log *slog.Logger, reserve func() error) (Dir, error) {
	if !n.IsNamed {
		defer lockDir(dir).Close()
	}
	if own := readSet(dir, n.Name); own.record.MustSetAside && !own.isRunning {
		aside, err := n.setAside(own, time.Now())
		if err != nil {
			return Dir{}, fmt.Errorf("--data: set aside the files from outside the cluster: %w; move them away", err)
		}
		log.Warn("files from outside the cluster were set aside", "dir", aside, "contents", own.record.Aside.Contents)
	}
	n.markCopiesAtStart(dir)
	own, others := readSet(dir, n.Name), listOthers(dir, n.Name)
	from, mustInherit := n.choosePredecessor(own, others)
	last := n.lastRun(own)
	missing := last.describeMissing()
	next := record{IsNamed: n.IsNamed, Port: n.Port}
	next.UsageRun, next.HasLostUsage = last.lastUsage()
	if mustInherit && !next.HasLostUsage {
		next.UsageRun, next.HasLostUsage = from.lastUsage()
	}
	if own.hasState() {
		next.Predecessor, next.PredecessorWritten = own.record.Predecessor, own.record.PredecessorWritten
	}
	if mustInherit {
		log.Info("inheriting the files of an earlier host name", "dir", dir, "from", from.name, "to", n.Name, "written", from.written,
			"hint", "if they belong to another node, give each node a --name")
		if err := inherit(own, from, n); err != nil {
			log.Error("cannot inherit the files of an earlier host name", "from", from.name, "error", err,
				"hint", "check the free space and the files' owner")
		} else {
			next.Predecessor, next.PredecessorWritten = from.version, markInherited(from)
			own.takeUnsavedMarkers(from)
		}
	}
	if err := reserve(); err != nil {
		return Dir{}, err
	}
	past, place, err := n.arrive(readSet(dir, n.Name))
	if err != nil {
		snapshot.Release(dir, n.Name)
		return Dir{}, fmt.Errorf("--data: %w", err)
	}
	next.place = place
	u := findUnread(n, own, others)
	if (missing != "" || next.HasLostUsage) && last.name != own.name { // report it once, and not under each later name
		now := readSet(dir, last.name).record
		last.record = record{Port: last.record.Port, place: last.record.place, Predecessor: now.Predecessor, IsInherited: now.IsInherited}
		_ = last.saveRecord(last.record) // Remember reports a disk that fails
	}
	if unsaved := own.describeUnsaved(); unsaved != "" { // only now, because the previous process may have been stopping
		log.Warn("the last run could not save all its state", "hint", unsaved)
		missing = strings.TrimSpace(missing + " " + unsaved)
	}
	m := &Memory{node: n, past: past, own: own, unread: u, log: log, missing: missing, next: next, saved: own.record}
	m.Remember()
	return Dir{u, m, n.overlapping(others)}, nil
}

func findUnread(n Node, own fileSet, others []fileSet) *Unread {
	u := &Unread{node: n, own: own, startedAt: time.Now()}
	for _, s := range others {
		u.present = append(u.present, s.name)
	}
	stored, _ := roster.Load(own.path(datafile.Roster)) // the node reports the error
	for _, s := range others {
		hasRunBesideThisNode := slices.Contains(stored.Peers, s.name) && !s.record.IsBackup
		wasUnread := !s.isRunning && slices.Contains(strings.Split(own.record.Unread, nameSeparator), s.name)
		if (wasUnread || n.mayMiss(own, s)) && !hasRunBesideThisNode {
			u.suspects = append(u.suspects, s)
		}
	}
	u.Update(func(string) bool { return false })
	return u
}
