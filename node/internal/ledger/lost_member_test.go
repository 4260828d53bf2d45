package ledger

import (
	"net/http"
	"strings"
	"testing"
	"time"
)

func TestACrashIsReportedUntilTheNodeIsReplacedOrForgotten(t *testing.T) {
	for name, remedy := range map[string]func(*cluster){
		"replaced":  func(c *cluster) { c.join(3) },
		"forgotten": func(c *cluster) { c.callAdmin(c.nodes[0], http.MethodPost, "/v1/forget?name=n2", nil) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := fault{Class: crash, Node: 2}
			s := &scenario{Nodes: 3, Faults: []fault{f, {Class: join}}}
			withPauses(t, s, func(t *testing.T, c *cluster, _ []string) {
				wantWarnings := func(when string, want int) {
					got := 0
					for _, condition := range c.nodes[0].Usage(t.Context()).Conditions {
						for _, fault := range condition.Faults {
							if strings.Contains(fault.Text, "shrunk from 3 nodes to 2") {
								got++
							}
						}
					}
					if got != want {
						t.Errorf("%s, %d nodes report the loss, want %d", when, got, want)
					}
				}
				time.Sleep(10 * time.Second)
				c.inject(s, f)
				time.Sleep(11 * time.Minute)
				wantWarnings("after the removal", 2)
				remedy(c)
				time.Sleep(30 * time.Second)
				wantWarnings("after the remedy", 0)
			})
		})
	}
}
