//go:build e2e

package chart

import (
	"io"
	"net"
	"sync"
	"testing"
)

// A Service stands for the cluster IP of a Kubernetes Service, on loopback. As kube-proxy does, it
// gives each new connection to the next endpoint, and leaves open connections alone when the
// endpoints change.
type Service struct {
	Address string

	mu        sync.Mutex
	endpoints []string
	accepted  int
}

// NewService starts a Service without endpoints, until the test ends.
func NewService(t *testing.T) *Service {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	s := &Service{Address: listener.Addr().String()}
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go s.forward(conn.(*net.TCPConn))
		}
	}()
	return s
}

// SetEndpoints replaces the addresses that get new connections.
func (s *Service) SetEndpoints(addresses []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.endpoints = addresses
}

func (s *Service) nextEndpoint() (address string, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.endpoints) == 0 {
		return "", false
	}
	s.accepted++
	return s.endpoints[s.accepted%len(s.endpoints)], true
}

func (s *Service) forward(client *net.TCPConn) {
	defer client.Close()
	endpoint, ok := s.nextEndpoint()
	if !ok {
		reset(client)
		return
	}
	conn, err := net.Dial("tcp", endpoint)
	if err != nil {
		reset(client)
		return
	}
	pod := conn.(*net.TCPConn)
	defer pod.Close()
	var both sync.WaitGroup
	both.Go(func() { relay(pod, client) })
	relay(client, pod)
	both.Wait()
}

// relay copies one direction of a connection, and passes its end on.
func relay(to, from *net.TCPConn) {
	_, _ = io.Copy(to, from)
	_ = to.CloseWrite()
}

func reset(conn *net.TCPConn) {
	_ = conn.SetLinger(0)
	conn.Close()
}
