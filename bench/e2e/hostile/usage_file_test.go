//go:build e2e && long

package hostile

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
)

// A small node starts with a usage file whose last page claims a billion overflow pages.
func TestDamagedUsageInSmallMemory(t *testing.T) {
	c := newSmallNode(t, kit.NewDocker(t), "256m", false)
	kit.CheckPolicy(t, c.Node, 1, "ip=192.0.2.1")
	c.d.Run(t, "docker", "stop", c.container)
	path := filepath.Join(c.dir, "data", "small.usage")
	file, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	const overflowHighByte = 15
	last := 0
	for page := 2; page < len(file)/os.Getpagesize(); page++ {
		if binary.NativeEndian.Uint64(file[page*os.Getpagesize():]) == uint64(page) {
			last = page
		}
	}
	for _, page := range []int{2, 3, last} { // one of them is the freelist
		file[page*os.Getpagesize()+overflowHighByte] ^= 0x40
	}
	if err := os.WriteFile(path, file, 0o600); err != nil {
		t.Fatal(err)
	}
	c.d.Run(t, "docker", "start", c.container)
	c.pid = c.state()
	kit.Within(t, 90*time.Second, func() error {
		c.isAlive()
		aside, _ := filepath.Glob(path + ".damaged-*")
		return kit.Unless(len(aside) == 1 && kit.MembersAt(c.Admin()).Ready, "the node is not ready, or has not set the file aside")
	})
}
