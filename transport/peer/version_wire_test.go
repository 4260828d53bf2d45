package peer

import (
	"testing"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/transport/peer/internal/frame"
)

func TestVersion8OnTheWire(t *testing.T) {
	c := GetCall(1)
	defer c.Release()
	var limits [bucket.MaxWants]table.LimitRequest
	var e Entry
	for _, refundable := range []bucket.Refundable{bucket.RefundableNothing, bucket.RefundableAll, bucket.RefundableHits} {
		w := perMinute(3, 10)
		w.Refundable = refundable
		w.Tenant = table.Tenant{ID: 7, Weight: 2}
		check := fill(c, 0, 3, 1, w)
		if _, err := frame.ReadEntry(frame.AppendEntry(nil, &check.Request, 1), &e, &limits); err != nil || e.Limits[0] != w {
			t.Errorf("ReadEntry returned %+v and error %v, want %+v", e.Limits, err, w)
		}
		older := frame.AppendEntry(nil, &forVersion(7, check).Request, 1)
		if flags := older[len(older)-1]; flags != 0 {
			t.Errorf("a member of version 7 gets the flags %#x for Refundable %d, want none", flags, refundable)
		}
	}
}

func TestCheckIDOnTheWire(t *testing.T) {
	c := GetCall(1)
	defer c.Release()
	var limits [bucket.MaxWants]table.LimitRequest
	var e Entry
	w := perMinute(3, 10)
	w.Tenant = table.Tenant{ID: 7, Weight: 2}
	check := fill(c, 0, 3, 1, w)
	id := frame.CheckID{Batch: 77, Index: 5}
	check.ID = id
	for _, step := range []struct {
		version int32
		want    frame.CheckID
	}{{9, id}, {8, frame.CheckID{}}} {
		_, err := frame.ReadEntry(frame.AppendEntry(nil, &forVersion(step.version, check).Request, 1), &e, &limits)
		if err != nil || e.ID != step.want || len(e.Limits) != 1 || e.Limits[0] != w {
			t.Errorf("a member of version %d reads %+v and error %v, want the limit and the ID %v", step.version, e, err, step.want)
		}
	}
}

func TestAMemberOfVersion9GetsNoWaiterAndNoHeadroom(t *testing.T) {
	c := GetCall(1)
	defer c.Release()
	older := perMinute(3, 10)
	older.Tenant = table.Tenant{ID: 7, Weight: 2}
	newer := older
	newer.Tenant.Headroom, newer.Waiter = 3, table.Waiter{ID: 9, Waited: 1, Left: 2}
	check := fill(c, 0, 3, 1, newer)
	for version, want := range map[int32]table.LimitRequest{10: newer, 9: older} {
		var e Entry
		_, err := frame.ReadEntry(frame.AppendEntry(nil, &forVersion(version, check).Request, 1), &e, new([bucket.MaxWants]table.LimitRequest))
		if err != nil || e.Limits[0] != want {
			t.Errorf("a member of version %d reads %+v and error %v, want %+v", version, e.Limits, err, want)
		}
	}
}

func TestAMemberOfVersion9GetsAnOrdinaryJobForOneInASeries(t *testing.T) {
	c := GetCall(1)
	defer c.Release()
	for _, step := range []struct {
		version int32
		hits    int64
		want    bucket.Op
	}{{10, 2, table.InSeries}, {10, -2, table.InSeries}, {9, 2, bucket.Charge}, {9, -2, bucket.Once}} {
		check := fill(c, 0, 3, step.hits, perMinute(3, 10))
		check.Job = table.Job{Op: table.InSeries, ID: table.JobInSeries(5, 6)}
		var e Entry
		sent := frame.AppendEntry(nil, &forVersion(step.version, check).Request, 1)
		_, err := frame.ReadEntry(sent, &e, new([bucket.MaxWants]table.LimitRequest))
		if want := (table.Job{Op: step.want, ID: check.Job.ID}); err != nil || e.Job != want || !e.Job.Valid(e.Hits) {
			t.Errorf("a member of version %d reads %+v and error %v for %d hits, want %+v", step.version, e.Job, err, step.hits, want)
		}
	}
}

func TestAMemberOfVersion11GetsNoRenewer(t *testing.T) {
	c := GetCall(1)
	defer c.Release()
	older := perMinute(3, 10)
	older.Limit.Algorithm, older.Limit.Unit = bucket.SlidingWindow, bucket.Places
	newer := older
	newer.Renewer = bucket.RenewedByNode
	check := fill(c, 0, 3, 1, newer)
	var limits [bucket.MaxWants]table.LimitRequest
	for _, step := range []struct {
		version int32
		want    table.LimitRequest
	}{{12, newer}, {11, older}} {
		var e Entry
		_, err := frame.ReadEntry(frame.AppendEntry(nil, &forVersion(step.version, check).Request, 1), &e, &limits)
		if err != nil || e.Limits[0] != step.want {
			t.Errorf("a member of version %d reads %+v and error %v, want %+v", step.version, e.Limits, err, step.want)
		}
	}
}

func TestAMemberOfVersion12GetsALockoutWithoutItsReset(t *testing.T) {
	c := GetCall(1)
	defer c.Release()
	limit, err := bucket.Parse("10/1m lockout=2m/1h+reset")
	if err != nil {
		t.Fatal(err)
	}
	w := perMinute(3, 10)
	w.Limit.Lockout = limit.Lockout
	check := fill(c, 0, 3, 1, w)
	for version, want := range map[int32]string{13: "2m/1h+reset", 12: "2m/1h"} {
		var e Entry
		_, err := frame.ReadEntry(frame.AppendEntry(nil, &forVersion(version, check).Request, 1), &e, new([bucket.MaxWants]table.LimitRequest))
		if got := e.Limits[0].Limit.Lockout.String(); err != nil || got != want {
			t.Errorf("a member of version %d reads the lockout %s and error %v, want %s", version, got, err, want)
		}
	}
}
