package overrides

import (
	"errors"
	"fmt"
	"runtime"
	"testing"
	"time"
)

func mustPut(t *testing.T, x *Table, r Record) {
	t.Helper()
	if _, err := x.Put(noon, r); err != nil {
		t.Fatalf("Put(%+v) = %v, want nil", r, err)
	}
}

func userBlock(i int) Record { return Record{Kind: Block, Key: fmt.Sprint("user=", i)} }

func liveHeap() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

func TestBytesCoverTheHeap(t *testing.T) {
	const records = 4000
	for name, record := range map[string]func(i int) Record{
		"blocks": userBlock,
		"addresses": func(i int) Record {
			return Record{Kind: Block, Key: fmt.Sprintf("ip=10.%d.%d.%d", i%251, i%241, i%239), Reason: "credential stuffing"}
		},
		"overrides": func(i int) Record {
			return Record{Kind: Override, Key: fmt.Sprint("user=", i*7919), Limits: []string{"10/1s", "1000/1h"}, Author: "ann"}
		},
	} {
		t.Run(name, func(t *testing.T) {
			before := liveHeap()
			x := newTable(1)
			for i := range records {
				mustPut(t, x, record(i))
			}
			heap := liveHeap() - before
			if got := x.store.Bytes(); got < heap*9/10 || got > heap*3/2 {
				t.Errorf("Bytes() = %d a record, want about the %d on the heap", got/records, heap/records)
			}
		})
	}
}

func TestBudgetRefusesOnlyGrowth(t *testing.T) {
	x := newTable(1)
	mustPut(t, x, userBlock(1))
	full := errors.New("full")
	x.SetBudget(func(int64) error { return full }, nil)
	sum := x.store.Checksum()
	if _, err := x.Put(noon, userBlock(2)); !errors.Is(err, full) || x.store.Checksum() != sum {
		t.Errorf("Put of a new block = %v, want %v and an unchanged table", err, full)
	}
	mustPut(t, x, userBlock(1))
	before := x.store.Bytes()
	mustPut(t, x, Record{Kind: Block, Key: "user=1", Removed: true})
	if x.store.Bytes() >= before {
		t.Errorf("Bytes() after a removal = %d, want less than %d", x.store.Bytes(), before)
	}
}

func TestPagesHaveEachRecordOnce(t *testing.T) {
	x := newTable(1)
	for i := range 10 {
		mustPut(t, x, userBlock(i))
		mustPut(t, x, Record{Kind: Override, Key: userBlock(i).Key, Limits: []string{"1/1s"}})
	}
	mustPut(t, x, Record{Kind: Block, Key: "user=expired", Expires: noon.UnixMilli() + 1})
	now := noon.Add(time.Second)
	want := x.List(now)
	var got []Record
	for after := ""; ; {
		page, err := x.Page(now, after, 3)
		if err != nil || page.Total != 20-len(got)/3 {
			t.Fatalf("Page(%q) has the total %d and the error %v, want %d and nil", after, page.Total, err, 20-len(got)/3)
		}
		got = append(got, page.Records...)
		after = page.Next
		if after == "" {
			break
		}
		last := got[len(got)-1] // the cursor outlives its record
		mustPut(t, x, Record{Kind: last.Kind, Key: last.Key, Limits: last.Limits, Removed: true})
	}
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("the pages have %v, want %v", got, want)
	}
	if _, err := x.Page(now, "user=1", 3); err == nil {
		t.Error("Page with a key as its cursor = nil, want an error")
	}
}
