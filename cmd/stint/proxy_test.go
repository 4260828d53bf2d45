package main

import (
	"testing"

	"github.com/stint-limiter/stint/cmd/stint/internal/serve"
)

// A timeout of 0 means neither the default nor no limit.
func TestProxyRefusesZero(t *testing.T) {
	for _, flag := range []string{"--connect-timeout", "--answer-timeout", "--client-timeout"} {
		cmd := serve.ProxyCommand("")
		cmd.SilenceUsage, cmd.SilenceErrors = true, true
		cmd.SetArgs([]string{"http://127.0.0.1:3000", "--policy", "api.yaml", flag, "0s"})
		if err := cmd.Execute(); err == nil || err.Error() != flag+" 0s: want more than 0" {
			t.Errorf("%s 0 = %v, want an error that 0 is too small", flag, err)
		}
	}
}
