package native

import (
	"testing"
	"time"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/testing/doortest"
)

// A givenUpConn is a connection whose client has waited, and has then closed it.
type givenUpConn struct{ leftConn }

func (givenUpConn) HasGivenUp() bool { return true }

// What would spend hits is skipped. What ends a job or gives hits back still counts, because nobody would repeat it.
// So does a check with an ID, which a repeat cannot double.
func TestWhatIsSkippedAfterTheClientHasGivenUp(t *testing.T) {
	const direct, byPolicy = `"key":"k","limits":["5/1h"]`, `"attributes":{"ip":"192.0.2.1"}`
	for fields, wantSkipped := range map[string]bool{
		direct:                              true,
		byPolicy:                            true,
		direct + `,"id":"1"`:                false,
		direct + `,"id":"1","hits":-1`:      false,
		direct + `,"id":"1","charge":true`:  false,
		direct + `,"id":"1","reserve":true`: false,
		direct + `,"hits":-1`:               false,
		byPolicy + `,"hits":-1`:             false,
	} {
		c, isSkipped := doortest.New(), true
		c.Answer = func(*transport.Check, *transport.Decision) { isSkipped = false }
		d := New(Config{Checker: c, Policies: doortest.Policies(t, "name: api\nrules: { all: { key: [ip], limits: 5/1h } }")})
		now := time.Now()
		conn := givenUpConn{leftConn{lastUsed: now.Add(-time.Second)}}
		connectionDoor{Door: d, client: conn, isJSON: true}.Answer(nil, []byte(`{"checks":[{`+fields+`}]}`), now)
		if isSkipped != wantSkipped {
			t.Errorf("%s: skipped: %v, want %v", fields, isSkipped, wantSkipped)
		}
	}
}

func TestTheFastParserSkipsAfterTheClientHasGivenUp(t *testing.T) {
	c := doortest.New()
	c.Answer = func(*transport.Check, *transport.Decision) { t.Error("the check was decided, want it skipped") }
	now := time.Now()
	door := connectionDoor{Door: New(Config{Checker: c}), client: givenUpConn{leftConn{lastUsed: now.Add(-time.Second)}}}
	if _, status := door.Answer(nil, []byte("\x81\xa6checks\x91\x82\xa3key\xa1k\xa6limits\x91\xa45/1h"), now); status == 0 {
		t.Error("the request was declined, want a response")
	}
}
