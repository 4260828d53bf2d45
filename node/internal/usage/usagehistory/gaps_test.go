package usagehistory

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/internal/usage"
)

func wantGap(t *testing.T, r Result, reason string) {
	t.Helper()
	if r.Complete || !slices.ContainsFunc(r.Gaps, func(g Gap) bool { return g.Reason == reason }) {
		t.Errorf("the gaps are %+v, want one because %s", r.Gaps, reason)
	}
}

func TestADamagedFileIsAGap(t *testing.T) {
	path := filepath.Join(t.TempDir(), "n0.usage")
	if err := os.WriteFile(path, make([]byte, 50_000), 0o600); err != nil {
		t.Fatal(err)
	}
	q := Query{From: monday.Add(-day), To: monday}
	for range 2 { // the second run finds an intact file
		h := newHistory(path, DayKeys)
		wantGap(t, runQuery(t, monday, q, h), "its disk cannot be read: "+errNotOpen.Error())
		if err := h.Save(monday); err != nil {
			t.Fatal(err)
		}
		wantGap(t, runQuery(t, monday, q, h), reasonDamaged)
		_ = h.Close()
	}
}

func TestAnEmptiedFileIsAGap(t *testing.T) {
	for name, isGap := range map[string]bool{
		"n0.usage": true, "old-name.usage": true, "n0.usage.damaged-20270101T000000Z": true,
		"n1.usage.damaged-20270101T000000Z": false, "n0.snapshot": false,
	} {
		dir := t.TempDir()
		mustSucceed(t, os.WriteFile(filepath.Join(dir, name), nil, 0o600))
		mustSucceed(t, os.Chtimes(filepath.Join(dir, name), time.Time{}, time.Now().Add(-time.Minute)))
		r := runQuery(t, monday, Query{From: monday.Add(-day), To: monday}, opened(t, dir))
		expectEqual(t, "an empty "+name+" is a gap", !r.Complete, isGap)
	}
}

func TestALostFileIsAGapUnlessAMemberKnowsItsLastRun(t *testing.T) {
	for known, from := range map[string]string{"no run": "23:00", "an earlier run": "23:59", "the last run": "", "a run of 0.7.0": ""} {
		c := newCluster(t, "a", "b")
		c.serve(2)
		last := c.nodes[0].Self
		c.stop("a")
		switch known {
		case "an earlier run":
			last = newRun("a", "", DayKeys).Self
		case "a run of 0.7.0":
			last.Start = 0
		}
		renamed := newRun("x", Path(t.TempDir(), "x"), DayKeys)
		renamed.LastRun, renamed.HasLostFile = last, true
		renamed.runs[renamed.Self].Began = monday.Unix()
		mustSucceed(t, renamed.Save(monday))
		nodes := only(renamed)
		if known != "no run" {
			nodes["b"] = c.nodes[0].source
		}
		inRegion := Cluster{Nodes: map[string]Source{}}
		inRegion.AddRegion("eu", nodes, nil)
		for name, cluster := range map[string]Cluster{"x": {Nodes: nodes}, "eu/x": inRegion} {
			var want []string
			if from != "" {
				want = []string{name + " " + from + "-00:00 " + reasonDamaged}
			}
			r := reportOf(t, cluster, Export{Query: Query{From: monday.Add(-time.Hour), To: monday}})
			expectEqual(t, "the gaps if the members know "+known, gapTexts(r.Gaps), want)
		}
		mustSucceed(t, renamed.Close())
	}
}

func TestAClockThatWasSetBackIsAGap(t *testing.T) {
	h := newHistory("", DayKeys)
	h.add(slice(monday.Add(30*day), "user=1", search, 1))
	h.add(slice(monday, "user=1", search, 1))
	wantGap(t, runQuery(t, monday.Add(time.Hour), Query{From: monday, To: monday.Add(time.Hour)}, h), reasonClock)
}

func TestDroppedMinutesAreAGapAtTheNextHolder(t *testing.T) {
	c := newCluster(t, "a")
	c.serve(1)
	began := c.now.Add(-time.Minute)
	c.now = c.now.Add(4 * time.Hour)
	c.serve(1)
	c.start("b", "")
	c.stop("a")
	r := runQuery(t, c.now, Query{From: began, To: c.now, Each: true, Unit: Minute}, c.nodes[0].History)
	wantGap(t, r, "usage by the minute is no longer kept; use a longer unit or start earlier")
}

func TestAnEndedRunIsSummedByItsHolders(t *testing.T) {
	c := newCluster(t, "a", "b")
	c.serve(40)
	ended := c.nodes[0].Self
	c.stop("a")
	c.serve(1)
	c.expect(0)
	blocks := c.nodes[0].cover(Day, 0, c.now.Unix(), func(id RunID) bool { return id == ended })
	if len(blocks) != 2 || blocks[0].Unit != Day || blocks[1].Unit != Day {
		t.Errorf("the run's days consist of %d blocks, want one for each of the two days", len(blocks))
	}
}

func TestCorrectionsAreExactOrAGap(t *testing.T) {
	h := newHistory("", DayKeys)
	record := func(a usage.Decision) {
		a.Key, a.Rule = []byte("user=1"), search
		h.Recorder.Add(&a)
	}
	record(usage.Decision{Allowed: true, Hits: 8000})
	for i := range time.Duration(3) {
		h.Rotate(monday.Add((i + 1) * usage.SliceTime))
	}
	record(usage.Decision{Corrects: true, Hits: -7950})
	record(usage.Decision{Allowed: true, Hits: 8000})
	record(usage.Decision{Undone: true, Hits: 8000})
	now := monday.Add(time.Minute)
	h.Rotate(now)
	q := Query{From: monday, To: now}
	if r := runQuery(t, now, q, h); rows(r, "") != "user=1 search 1/0/50" || !r.Complete {
		t.Errorf("the report has %q and the gaps %v, want 50 hits and none", rows(r, ""), r.Gaps)
	}
	record(usage.Decision{Corrects: true, IsUnknown: true, Hits: 90_000})
	q.To = now.Add(time.Minute)
	h.Rotate(q.To)
	wantGap(t, runQuery(t, q.To, q, h), reasonUnsettled)
}

func TestAnIdleCrashIsNoGap(t *testing.T) {
	for _, hasWoken := range []bool{false, true} {
		c := newCluster(t, "a", "b")
		c.serve(3)
		a := c.nodes[0]
		c.nodes[1].SawExit = func(start uint64) bool { return start == a.Self.Start }
		c.now = c.now.Add(usage.SliceTime)
		a.Rotate(c.now)
		a.Replicate(t.Context(), c.members(), c.now)
		if hasWoken {
			a.Recorder.Add(&usage.Decision{Key: []byte("user=1"), Rule: search, Allowed: true, Hits: 1})
			<-a.Recorder.Woken()
			a.Wake()
			a.Replicate(t.Context(), c.members(), c.now)
		}
		c.crash("a")
		c.serve(1)
		c.expect(0, "a 23:59:20-23:59:25") // it may be serving behind a network partition
		c.dead = nil                       // the operator has forgotten it
		c.serve(1)
		r := runQuery(t, c.now, Query{From: monday.Add(-time.Hour), To: c.now}, c.nodes[0].History)
		if r.Complete == hasWoken || len(r.Gaps)+len(r.Accepted) != 1 {
			t.Errorf("after a request: %v; the gaps are %+v and the accepted ones %+v, want one, open only after a request", hasWoken, r.Gaps, r.Accepted)
		}
	}
}

func TestAnIdleNodeThatFallsSilentIsAGapUnlessAnyMemberSawItExit(t *testing.T) {
	c, path := newCluster(t, "b", "c"), Path(t.TempDir(), "a")
	a, b, witness := c.start("a", path), c.nodes[0], c.nodes[1]
	c.serve(3)
	c.now = c.now.Add(announceEvery)
	a.Rotate(c.now)
	a.Replicate(t.Context(), c.members(), c.now)
	c.save(a)
	c.crash("a")
	back := c.start("a", path)
	defer back.Close()
	c.serve(1)
	report := func() Result {
		return runQuery(t, c.now, Query{From: monday.Add(-time.Hour), To: c.now}, b.History, witness.History, back.History)
	}
	wantGap(t, report(), reasonCutOff)

	witness.SawExit = func(start uint64) bool { return start == a.Self.Start }
	c.serve(1)
	expectEqual(t, "the gaps after a witnessed exit", gapTexts(report().Gaps), nil)
}

func TestAnIdleCrashThatAnEarlierReleaseSawStaysAccepted(t *testing.T) {
	h, at := newHistory("", DayKeys), monday.Unix()
	h.runs.learn(&run{RunID: RunID{"a", 1}, Began: at - 60, Through: at, IdleAt: at, GoneAt: at + 10, SeenToGoAt: at + 10})
	now := monday.Add(time.Hour)
	h.observe(nil, now)
	r := runQuery(t, now, Query{From: monday, To: now}, h)
	expectEqual(t, "the accepted gaps", gapTexts(r.Accepted), []string{"a 00:00-00:00 " + reasonIdle})
}

func TestADuplicateNameIsAGapFromItsStart(t *testing.T) {
	c := newCluster(t, "a")
	c.serve(1)
	minority := Cluster{Nodes: only(c.nodes[0].History), Absent: []string{"a (" + DuplicateName + ")"}}
	r := reportOf(t, minority, Export{Query: Query{From: monday.Add(-time.Hour), To: monday.Add(time.Hour)}})
	expectEqual(t, "the gaps", gapTexts(r.Gaps), []string{"a 23:59-01:00 " + reasonDuplicate})
	expectEqual(t, "a gap may close", slices.ContainsFunc(r.Gaps, func(g Gap) bool { return g.MayClose }), true)
	r = reportOf(t, minority, Export{Query: Query{From: monday.Add(-2 * time.Hour), To: monday.Add(-time.Hour)}})
	expectEqual(t, "the gaps of an earlier hour", gapTexts(r.Gaps), []string{" 22:00-23:00 " + reasonNoHistory})
}

// A backup from a quiet moment is the same file as that of a node that crashed then.
func TestAnIdleCrashThatNobodySawIsAGap(t *testing.T) {
	path := Path(t.TempDir(), "n0")
	now := monday
	start := func(id uint64) *History {
		h := New(Config{Self: RunID{"n0", id}, Path: path, Recorder: usage.NewRecorder(now, DayKeys), Log: slog.New(slog.DiscardHandler)}, now)
		if err := h.Save(now); err != nil {
			t.Fatal(err)
		}
		h.observe(nil, now)
		return h
	}
	h := start(1)
	h.Recorder.Add(&usage.Decision{Key: []byte("user=1"), Rule: search, Allowed: true, Hits: 10})
	for range 2 {
		now = now.Add(usage.SliceTime)
		h.Rotate(now)
	}
	if err := errors.Join(h.Save(now), h.Close()); err != nil {
		t.Fatal(err)
	}
	now = now.Add(time.Minute)
	h = start(2)
	defer h.Close()
	r := runQuery(t, now, Query{From: monday, To: now}, h)
	if r.Complete || len(r.Gaps) != 1 || r.Gaps[0].Reason != reasonUnwitnessed {
		t.Errorf("the gaps are %+v and the accepted ones %+v, want one open gap", r.Gaps, r.Accepted)
	}
}

func TestSavedRequestsAreAGapUntilTheyAreResumed(t *testing.T) {
	c := newCluster(t, "a", "b")
	c.serve(1)
	a, b := c.nodes[0], c.nodes[1]
	a.LeaveRunning()
	a.End(c.now)
	c.now = c.now.Add(time.Minute)
	for _, want := range []bool{false, true} {
		if r := runQuery(t, c.now, Query{From: monday.Add(-time.Hour), To: c.now}, a.History, b.History); r.Complete != want {
			t.Errorf("the report is complete: %v, want %v; its gaps are %+v", r.Complete, want, r.Gaps)
		}
		b.Resume(a.Self.Start)
	}
}

func TestAGapHasASizeAndCanBeAccepted(t *testing.T) {
	c := newCluster(t, "a", "b")
	c.serve(30)
	c.crash("a")
	c.dead = nil
	c.serve(1)
	report := func(from time.Time, accepted ...string) Result {
		q := Query{From: from, To: c.now}
		return Collect(&q, "", func(sink Sink) (Result, error) {
			cluster := Cluster{Nodes: map[string]Source{"b": c.nodes[0].source}, AcceptedGaps: func() []string { return accepted }}
			return cluster.Report(t.Context(), &Export{Query: q, Sink: sink}, c.now)
		})
	}
	c.serve(1)
	gap := report(monday).Gaps[0]
	want := GapSize{Rules: []string{"shop/search"}, Requests: 4, Hits: 4, IsEstimate: true} // two slices
	if !reflect.DeepEqual(gap.Size, &want) || CheckGapID(gap.ID, c.now) != nil {
		t.Errorf("the gap %s has the size %+v, want a valid ID and %+v", gap.ID, gap.Size, want)
	}
	if r := report(monday.Add(-day), gap.ID); !r.Complete || len(r.Accepted) != 1 {
		t.Errorf("once it is accepted, the gaps are %+v and the accepted ones %+v", r.Gaps, r.Accepted)
	}
	if r := report(monday, "b"+gap.ID[1:], "a@1-2"); r.Complete {
		t.Error("accepting other gaps has made the report complete")
	}
}

func TestAFloodUnderOneRuleLeavesTheOthersExact(t *testing.T) {
	const customers, names = 3000 / shrink, 130_000 / shrink
	h := shrunk(newHistory("", DayKeys))
	for i := range names {
		for range 2 { // each is busier than a customer
			h.Recorder.Add(&usage.Decision{Key: fmt.Append(nil, "name=", i), Rule: login, Allowed: true, Hits: 1})
		}
		if i%40 == 0 && i/40 < customers {
			h.Recorder.Add(&usage.Decision{Key: fmt.Append(nil, "user=", i/40), Rule: search, Allowed: true, Hits: 1})
		}
		if i%(names/2) == 0 {
			h.Rotate(monday.Add(time.Duration(i/(names/2)+1) * usage.SliceTime))
		}
	}
	h.Recorder.Add(&usage.Decision{Key: []byte("name=refunded"), Rule: login, Corrects: true, Hits: -7})
	for i := range 20_000 / shrink {
		h.Recorder.Add(&usage.Decision{Key: fmt.Append(nil, "name=x", i), Rule: login, Allowed: true, Hits: 1})
	}
	h.Rotate(monday.Add(time.Minute))
	now := monday.Add(2 * day)
	h.Rotate(now)
	h.Maintain(now)
	r := runQuery(t, now, Query{From: monday, To: now, Rule: search.Rule}, h)
	isInexact := func(e Row) bool { return e.Hits != 1 || e.Error != 0 || e.HitsError != 0 }
	if rows := r.Periods[0].Entries; len(rows) != customers || slices.ContainsFunc(rows, isInexact) || !r.Complete {
		t.Errorf("the other rule has %d rows and the gaps %v, want %d exact ones and none", len(rows), r.Gaps, customers)
	}
	r = runQuery(t, now, Query{From: monday, To: now}, h)
	listed, _ := hits(&r.Periods[0])
	missing := customers + 2*names + 20_000/shrink - 7 - listed
	if len(r.Gaps) != 1 || !slices.Equal(r.Gaps[0].Size.Rules, []string{"shop/login"}) || r.Gaps[0].Size.Hits != missing {
		t.Errorf("the gaps are %+v, want one of %d hits under shop/login", r.Gaps, missing)
	}
	if !slices.ContainsFunc(r.Periods[0].Entries, func(e Row) bool { return e.Key == "name=refunded" && e.Hits == -7 }) {
		t.Error("the correction of -7 hits has no row")
	}
}

func TestOverflowIsAWarningBeforeTheDayEnds(t *testing.T) {
	h := shrunk(newHistory("", DayKeys))
	for hour := range 3 { // each fits
		if warning := h.Overflow().Warning(monday); h.Overflow().Count > 0 || (warning != "") != (hour > 1) {
			t.Fatalf("after %d customers: %s", hour*40_000/shrink, warning)
		}
		s := sliceWithKeys(monday.Add(time.Duration(hour)*time.Hour), 40_000/shrink)
		for i := range s.Entries {
			s.Entries[i].Key += fmt.Sprint("-", hour)
		}
		h.add(s)
		h.Rotate(s.Begins.Add(time.Hour))
		h.Maintain(s.Begins.Add(time.Hour))
	}
	if o := h.Overflow(); !strings.Contains(o.Warning(monday.Add(3*time.Hour)), "shop/search") || o.Warning(monday.Add(2*day)) != "" {
		t.Errorf("Overflow() = %+v, want a warning about shop/search that ends after a day", o)
	}
}

func TestUnidentifiedRequestsAreAGapThatOutlivesTheNode(t *testing.T) {
	c := newCluster(t, "a", "b")
	c.serve(1)
	began := c.now
	c.nodes[0].RecordUnidentified(began, began)
	c.nodes[0].RecordUnidentified(began.Add(time.Second), began.Add(2*time.Second))
	c.serve(30)
	c.stop("a")
	c.serve(1)
	r := runQuery(t, c.now, Query{From: began.Add(-time.Hour), To: c.now}, c.nodes[0].History)
	wantGap(t, r, reasonNoKeys)
	if got := r.Gaps[0].To.Sub(r.Gaps[0].From); got != 3*time.Second || len(r.Absent) > 0 {
		t.Errorf("the gap lasts %v and %v are absent, want 3s and no node", got, r.Absent)
	}
}

func TestANodeWithARunningRequestIsNotIdle(t *testing.T) {
	h := newHistory("", DayKeys)
	now := monday
	isIdleAfterASlice := func() bool {
		now = now.Add(usage.SliceTime)
		h.Rotate(now)
		return h.runs[h.Self].isIdle()
	}
	isIdleAfterASlice()
	h.Recorder.Running(1)
	if len(h.Recorder.Woken()) == 0 {
		t.Error("the start of the request does not wake the node")
	}
	if isIdleAfterASlice() {
		t.Error("the node is idle while a request runs")
	}
	h.Recorder.Running(-1)
	if !isIdleAfterASlice() {
		t.Error("the node is not idle after the request")
	}
}

func export(t *testing.T, h *History, e Export, now time.Time, accepted ...string) Result {
	t.Helper()
	return Collect(&e.Query, "", func(sink Sink) (Result, error) {
		e.Sink = sink
		source := func(ctx context.Context, q Request) (Response, error) { return h.Handle(ctx, q, 1<<20) }
		cluster := Cluster{Nodes: map[string]Source{h.Self.Node: source}, AcceptedGaps: func() []string { return accepted }}
		return cluster.Report(t.Context(), &e, now)
	})
}

type lackingRows struct {
	fakeCustomers
	hadRow map[string]bool
}

func (l lackingRows) LacksRow(key string, _ usage.Rule, _ time.Time) (lacks, had bool) {
	had, lacks = l.hadRow[key]
	return lacks, had
}

func TestARemovedRowIsAGapAndAnUnknownOneAWarning(t *testing.T) {
	h := newHistory("", DayKeys)
	for _, key := range []string{"user=ann", "user=gone", "user=guest"} {
		h.add(slice(monday, key, search, 1))
	}
	now := monday.Add(day + time.Hour)
	hadRow := map[string]bool{"user=gone": true, "user=guest": false}
	e := Export{
		BillingPeriod: func(string, usage.Rule, usage.Calendar) (from, to time.Time, err error) {
			return monday, monday.Add(day), nil
		},
		Tables: lackingRows{hadRow: hadRow},
	}
	r := export(t, h, e, now)
	if r.Complete || len(r.Gaps) != 1 || r.Gaps[0].Key != "user=gone" {
		t.Fatalf("the gaps are %+v, want one that names user=gone", r.Gaps)
	}
	id := r.Gaps[0].ID
	if r = export(t, h, e, now, id); !r.Complete || len(r.Warnings) != 1 || !strings.Contains(r.Warnings[0], "of user=guest,") {
		t.Errorf("once it is accepted, the gaps are %+v and the warnings %q, want only a warning of user=guest", r.Gaps, r.Warnings)
	}
	hadRow["user=ann"] = true
	if export(t, h, e, now, id).Complete {
		t.Error("the acceptance covers the next removal")
	}
}

// overflowed returns a history that has dropped customers under login.
func overflowed() *History {
	h := shrunk(newHistory("", DayKeys))
	for i := range 130_000 / shrink {
		h.Recorder.Add(&usage.Decision{Key: fmt.Append(nil, "name=", i), Rule: login, Allowed: true, Hits: 1})
	}
	h.Rotate(monday.Add(usage.SliceTime))
	return h
}

func TestAnOverflowThatLastsUntilNowCanBeAccepted(t *testing.T) {
	h := overflowed()
	report := func(now time.Time, accepted ...string) Result {
		return export(t, h, Export{Query: Query{From: monday, To: now, Key: "name=other"}}, now, accepted...)
	}
	now := monday.Add(time.Hour + time.Second)
	r := report(now)
	if len(r.Gaps) != 1 {
		t.Fatalf("the gaps are %+v, want one", r.Gaps)
	}
	id := r.Gaps[0].ID
	if err := CheckGapID(id, now); err != nil {
		t.Error(err)
	}
	if r := report(now.Add(time.Hour), id); !r.Complete {
		t.Errorf("an hour after %s was accepted, the gaps are %+v", id, r.Gaps)
	}
	if report(now.Add(day), id).Complete {
		t.Errorf("%s also covers the next day", id)
	}
}

func TestAnOverflowIsNoGapForAKeyThatItsRuleCannotCount(t *testing.T) {
	h, now := overflowed(), monday.Add(time.Hour)
	for key, want := range map[string]bool{"user=x7": true, "name=other": false, "": false} {
		e := Export{Query: Query{From: monday, To: now, Key: key}}
		e.MayCount = func(key string, _ usage.Rule) bool { return strings.HasPrefix(key, "name=") }
		if r := export(t, h, e, now); r.Complete != want {
			t.Errorf("the key %q has the gaps %+v, want complete = %v", key, r.Gaps, want)
		}
	}
}
