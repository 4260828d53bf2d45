package members

import (
	"strings"
	"testing"
)

func TestBadConfig(t *testing.T) {
	good := Config{Name: "n0", StartID: 1, BindAddr: "127.0.0.1"}
	for _, c := range []struct {
		change func(*Config)
		want   string
	}{
		{func(c *Config) { c.Name = "" }, "want 1 to 64"},
		{func(c *Config) { c.Name = "-n0" }, "want 1 to 64"},
		{func(c *Config) { c.Name = "n 0" }, "want 1 to 64"},
		{func(c *Config) { c.Name = strings.Repeat("n", 65) }, "want 1 to 64"},
		{func(c *Config) { c.StartID = 0 }, "start ID"},
		{func(c *Config) { c.Constants = strings.Repeat("x", maxConstants+1) }, "ring constants"},
		{func(c *Config) { c.Version = "a\nb" }, "version"},
		{func(c *Config) { c.Seeds = make([]string, maxSeeds+1) }, "too many --join addresses (65)"},
		{func(c *Config) { c.Seeds = []string{"n0:x"} }, "HOST:PORT"},
		{func(c *Config) { c.BindAddr = "no such host.invalid" }, "cannot bind gossip to"},
		{func(c *Config) { c.BindAddr = "192.0.2.1" }, "cannot bind gossip to 192.0.2.1"},
		{func(c *Config) { c.AdvertiseAddr = "0.0.0.0" }, "cannot advertise"},
	} {
		cfg := good
		c.change(&cfg)
		m, err := New(cfg)
		if err == nil {
			m.Close()
		}
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("error %v, want one with %q", err, c.want)
		}
	}
}
