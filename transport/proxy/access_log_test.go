package proxy

import (
	"encoding/json"
	"testing"
)

// A lineChannel is an access log whose lines a test can wait for.
type lineChannel chan []byte

func (c lineChannel) Write(line []byte) (int, error) {
	c <- append([]byte(nil), line...)
	return len(line), nil
}

// A rejected request still has its forwarding headers when it is logged.
func TestAccessLogHasTheProxyProtocolClient(t *testing.T) {
	for name, path := range map[string]string{"forwarded": "/", "rejected": "/%00"} {
		t.Run(name, func(t *testing.T) {
			log := make(lineChannel, 1)
			s := behindLoadBalancer(t, Config{AccessLog: log}, "client_ip: { trusted_proxies: 1 }\n"+plenty)
			s.raw(t, headerV1+"GET "+path+" HTTP/1.1\r\nHost: a\r\nX-Forwarded-For: 198.51.100.1\r\n\r\n")
			text := <-log
			var line map[string]any
			if err := json.Unmarshal(text, &line); err != nil {
				t.Fatal(err)
			}
			if line["client_ip"] != "203.0.113.7" || line["peer_ip"] != nil || line["proxy_protocol"] != true {
				t.Errorf("logged %s, want the client 203.0.113.7, no peer and proxy_protocol", text)
			}
		})
	}
}
