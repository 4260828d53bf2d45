// Package localdns gives this process DNS names with several addresses, as a headless Service has. No
// query leaves the process.
package localdns

import (
	"context"
	"net"
	"sync"
	"time"

	"github.com/miekg/dns"
)

// These have names with their final dot.
var (
	addresses sync.Map // []string
	delays    sync.Map // time.Duration
)

// Install replaces the default resolver, so call it before the first lookup. From then on, only the names
// of Set and of the hosts file resolve.
func Install() {
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		client, server := net.Pipe()
		go respond(&dns.Conn{Conn: server})
		return patientConn{client}, nil
	}}
}

// A patientConn ignores the resolver's timeout of a few seconds, which a delay may exceed.
type patientConn struct{ net.Conn }

func (patientConn) SetDeadline(time.Time) error { return nil }

// Set replaces the IPv4 addresses of a name.
func Set(name string, ips ...string) { addresses.Store(dns.CanonicalName(name), ips) }

// SetDelay makes each lookup of a name take so long.
func SetDelay(name string, delay time.Duration) { delays.Store(dns.CanonicalName(name), delay) }

func respond(conn *dns.Conn) {
	defer conn.Close()
	query, err := conn.ReadMsg()
	if err != nil {
		return
	}
	question := query.Question[0]
	if delay, isSet := delays.Load(dns.CanonicalName(question.Name)); isSet {
		time.Sleep(delay.(time.Duration))
	}
	reply := new(dns.Msg).SetReply(query)
	reply.Authoritative = true
	if ips, isKnown := addresses.Load(dns.CanonicalName(question.Name)); !isKnown {
		reply.Rcode = dns.RcodeNameError
	} else if question.Qtype == dns.TypeA {
		header := dns.RR_Header{Name: question.Name, Rrtype: dns.TypeA, Class: dns.ClassINET}
		for _, ip := range ips.([]string) {
			reply.Answer = append(reply.Answer, &dns.A{Hdr: header, A: net.ParseIP(ip)})
		}
	}
	_ = conn.WriteMsg(reply) // the resolver reports a missing reply
}
