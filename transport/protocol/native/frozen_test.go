package native

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/server/httpcall"
	"github.com/stint-limiter/stint/transport/testing/doortest"
)

// A freeze says what happens to one request. It is both its connection and its node.
type freeze struct {
	leftConn
	// The node freezes for these times: before it reads the request, while it decides, and while it responds.
	unread, deciding, responding time.Duration
	isClientPatient, isAlone     bool

	watch  func()
	doubts int
}

func (f *freeze) HasGivenUp() bool                  { return f.unread > 0 && !f.isClientPatient }
func (f *freeze) HasClosed() bool                   { return !f.isClientPatient }
func (f *freeze) HasClientLeft() bool               { return !f.isClientPatient }
func (f *freeze) Waited() time.Duration             { return f.unread }
func (f *freeze) MayHaveFailedOver(time.Time) bool  { return !f.isAlone }
func (f *freeze) NoteDoubt(_ time.Time, checks int) { f.doubts += checks }

func (f *freeze) Watch(w httpcall.Watcher, checks int, since time.Time) {
	f.watch = func() { w.Wrote(f, checks, since) }
}

func TestWhatAFreezeLeavesInDoubt(t *testing.T) {
	const (
		short, long = 3 * time.Second, 75 * time.Second
		ask         = `,"id":"1"`
		refund      = ask + `,"hits":-1`
	)
	for name, x := range map[string]struct {
		fields                 string
		freeze                 freeze
		wantSkipped, wantDoubt bool
	}{
		"no freeze":                         {fields: ask},
		"a check without an ID":             {freeze: freeze{deciding: short}},
		"an unread check":                   {fields: ask, freeze: freeze{unread: short}},
		"an unread check, for long":         {fields: ask, freeze: freeze{unread: long}, wantSkipped: true, wantDoubt: true},
		"an unread refund":                  {fields: refund, freeze: freeze{unread: short}},
		"an unread refund, for long":        {fields: refund, freeze: freeze{unread: long}, wantSkipped: true, wantDoubt: true},
		"an unread charge, for long":        {fields: ask + `,"charge":true`, freeze: freeze{unread: long}, wantSkipped: true, wantDoubt: true},
		"an unread reservation, for long":   {fields: ask + `,"reserve":true`, freeze: freeze{unread: long}, wantSkipped: true},
		"an unread settlement, for long":    {fields: ask + `,"settle":true`, freeze: freeze{unread: long}},
		"an open connection, for long":      {fields: ask, freeze: freeze{unread: long, isClientPatient: true}, wantDoubt: true},
		"a running check":                   {fields: ask, freeze: freeze{deciding: short}, wantDoubt: true},
		"a running refund":                  {fields: refund, freeze: freeze{deciding: short}, wantDoubt: true},
		"a running check of a waiting call": {fields: ask, freeze: freeze{deciding: short, isClientPatient: true}},
		"a single node":                     {fields: ask, freeze: freeze{deciding: short, isAlone: true}},
		"a single node, for long":           {fields: ask, freeze: freeze{deciding: long, isAlone: true}, wantDoubt: true},
		"an unwritten response":             {fields: ask, freeze: freeze{responding: short}, wantDoubt: true},
		"a response that is awaited":        {fields: ask, freeze: freeze{responding: short, isClientPatient: true}},
	} {
		synctest.Test(t, func(t *testing.T) {
			f, isSkipped := &x.freeze, true
			f.watch = func() {}
			c := doortest.New()
			c.Answer = func(*transport.Check, *transport.Decision) {
				isSkipped = false
				time.Sleep(f.deciding)
			}
			d := New(Config{Checker: c})
			d.Freezes = f
			f.lastUsed = time.Now().Add(-time.Hour)
			connectionDoor{Door: d, client: f, isJSON: true}.Answer(nil, []byte(`{"checks":[{"key":"k","limits":["5/1h"]`+x.fields+`}]}`), time.Now())
			time.Sleep(f.responding)
			f.watch()
			if isSkipped != x.wantSkipped || (f.doubts > 0) != x.wantDoubt {
				t.Errorf("%s: skipped: %v, with %d checks in doubt; want %v, and doubt: %v", name, isSkipped, f.doubts, x.wantSkipped, x.wantDoubt)
			}
		})
	}
}
