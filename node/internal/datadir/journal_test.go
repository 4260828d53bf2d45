package datadir

import "testing"

func TestAJournalGoesWithItsSnapshot(t *testing.T) {
	crash := func(v *volume) {
		v.write("a.snapshot", "counters")
		v.write("a.snapshot.journal", "changes")
	}
	t.Run("deleted", func(t *testing.T) {
		v := newVolume(t)
		v.run(host("a"), "first")
		crash(v)
		v.run(host("b"), "second")
		v.run(host("c"), "third")
		v.wantFile("a.snapshot.journal", "")
		v.wantFile("c.snapshot.journal", "changes")
	})
	t.Run("set aside", func(t *testing.T) {
		v := newVolume(t)
		v.setAside("blocks", Aside{KeepsPast: true})
		crash(v)
		aside := v.start(host("a")).Yielded()[0].files.dir[len(v.dir):]
		v.wantFile("a.snapshot.journal", "")
		v.wantFile(aside+"/a.snapshot.journal", "changes")
	})
	t.Run("kept", func(t *testing.T) {
		v := newVolume(t)
		v.setAside("blocks", yields)
		crash(v)
		v.start(host("a"))
		v.wantFile("a.snapshot.journal", "changes")
	})
}

// Release 0.12.0 deletes the files of a predecessor without the journal.
func TestAJournalAloneIsNoState(t *testing.T) {
	v := newVolume(t)
	v.run(host("b"), "kept")
	v.write("a.snapshot.journal", "changes")
	v.wantUnread(v.start(host("c")), "")
	v.wantFile("c.steering", "kept")
}
