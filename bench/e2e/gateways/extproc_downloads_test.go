//go:build e2e

package gateways

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
)

// Envoy shows Stint a response as fast as its own buffer takes it, however slowly the client reads.
func TestASlowDownloadThatIsCanceledIsAnEstimate(t *testing.T) {
	const mib = 1 << 10 // in hits
	s := startSite(t, "2GiB")
	patient := []string{"timeout: 3s", "timeout: 10s", "connect_timeout: 1s", "connect_timeout: 10s"}
	guide := s.startEnvoy(guideForExtProc(t), patient...)
	released := s.startEnvoy(testdata(t, "ext-proc-0.7.0.yaml"), patient...)
	downloads := map[string]struct {
		address      string
		size, atMost int
	}{
		"large":                    {guide, 100 * mib, 15 * mib},
		"within-the-upload-buffer": {guide, 18 * mib, 15 * mib},
		"recipe-of-0.7.0":          {released, 100 * mib, 50 * mib},
	}
	for name, d := range downloads {
		conn, _ := s.newVisitor(t, d.address, name).open(fmt.Sprint("/download?kib=", d.size), 64<<10)
		time.Sleep(time.Second) // the buffers fill; if they do not, the bill is only lower
		conn.Close()
	}
	s.newVisitor(t, released, "whole").get("/download?kib=6400")
	kit.Within(t, 20*time.Second, func() error {
		bill, _ := billOf(t, s.node)
		wrong := kit.Unless(bill["whole"] == billed{6400, 0}, "a whole download is billed %+v, want exactly 6400", bill["whole"])
		for name, d := range downloads {
			got := bill[name]
			isRight := got.Hits >= 64 && got.Hits <= d.atMost && got.Estimated == got.Hits
			wrong = errors.Join(wrong, kit.Unless(isRight, "%s is billed %+v, want an estimate from 64 to %d", name, got, d.atMost))
		}
		return wrong
	})
}
