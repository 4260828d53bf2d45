package client

import (
	"cmp"
	"sync"
	"time"

	"github.com/stint-limiter/stint/transport/wire"
)

// probeWait is how long the first requests wait to learn whether the nodes take records.
const probeWait = 100 * time.Millisecond

// areTaken reports whether the nodes take records. They do not if they run an earlier release, or if a gateway
// passes only checks. If no node responds, they are taken to.
func (s *recordSender) areTaken() bool {
	probe := s.probe.Load()
	if probe == nil {
		probe = s.startProbe()
	}
	<-*probe
	return s.c.isKnown(recordField)
}

// startProbe sends an empty batch, unless another request has just done so.
func (s *recordSender) startProbe() *chan struct{} {
	done := make(chan struct{})
	finish := sync.OnceFunc(func() { close(done) })
	time.AfterFunc(probeWait, finish)
	if !s.probe.CompareAndSwap(nil, &done) {
		return cmp.Or(s.probe.Load(), &done)
	}
	s.c.goUntilClose(func() {
		defer finish()
		isRefused := false
		for _, n := range s.c.nodes {
			result, session := batchNotSent, recordSession{id: s.c.newID(), node: n, sequence: 1}
			if _, err := session.connect(); err == nil {
				result = session.send(session.request(nil, true))
			}
			session.conn.close()
			if result == batchBooked {
				return
			}
			isRefused = isRefused || result == batchRefused
		}
		if isRefused {
			s.doWithout()
		}
	})
	return &done
}

// doWithout lets the nodes record the checks as they come, until the next probe.
func (s *recordSender) doWithout() {
	s.c.unknownUntil[recordField].Store(s.c.now() + int64(fieldRetry))
	s.probe.Store(nil)
	s.warnRefused.Do(func() {
		s.c.cfg.Log.Warn("the nodes take no records, so usage reports count each check as a request",
			"hint", "upgrade the nodes, and let a gateway in front of them pass "+wire.RecordsPath)
	})
}
