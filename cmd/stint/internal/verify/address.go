package verify

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/stint-limiter/stint/cmd/stint/internal/show"
	"github.com/stint-limiter/stint/transport/diagnosis/setupcheck"
)

// This file says whether clients count by their own address, and whether they can choose another.

func (t *trial) checkAddress() {
	for _, v := range t.first.views() {
		if v.Address != nil {
			t.say(judgeAddress(v.Address, v.at.Integration, t.first.local, t.first.remote))
		}
	}
}

// checkLaterAddress judges a later request too, because a balancer may have several addresses, and a name two families.
func (t *trial) checkLaterAddress(r request, o *observation) {
	if r.forgesAddress {
		return
	}
	defer func(check string) { t.check = check }(t.check)
	t.check = "address"
	for _, v := range o.views() {
		isJudged := func(first view) bool { return first.Address != nil && first.Address.Counted == v.Address.Counted }
		if v.Address == nil || o.err != nil || slices.ContainsFunc(t.first.views(), isJudged) {
			continue
		}
		if verdict, text, fix := judgeAddress(v.Address, v.at.Integration, o.local, o.remote); verdict != passed {
			t.say(verdict, "in some requests, "+text, fix)
		}
	}
}

// judgeAddress compares the counted address with both ends of the command's connection. The request had no forwarding
// headers, so proxies have written all that arrived.
func judgeAddress(a *setupcheck.Address, at setupcheck.Integration, local, remote netip.Addr) (s status, text, fix string) {
	shared := fmt.Sprintf("all clients count as the proxy at %s", a.Counted)
	const reportClient = "Make each proxy send X-Forwarded-For, and trust the one in front of it. Behind a TCP balancer, use the PROXY protocol."
	hidden, isHidden := a.Hidden()
	isGateway := at == setupcheck.ForwardAuth && a.Peer.IsValid() && a.Header == ""
	if isGateway && !isHidden && len(a.Forwarded) > 0 { // the command runs on the gateway's host
		hidden, isHidden = a.Forwarded[0], true
	}
	switch {
	case !a.Counted.IsValid() || a.Counted.IsUnspecified():
		return failed, fmt.Sprintf("%s does not report the client's address", at), "Have it send the address, as its guide shows."
	case a.Counted == local && !isGateway:
		return passed, fmt.Sprintf("the client counts as its own address, %s", local), ""
	case isHidden:
		return failed, fmt.Sprintf("%s, although %s names %s", shared, hidden.Header, hidden.Address), trustFix(a, at, hidden.Header)
	case isGateway:
		return failed, shared + ", which does not report their addresses", "Have it send X-Forwarded-For in the check."
	case a.Counted.IsLoopback(), a.Counted == remote, setupcheck.IsInternal(a.Counted) && !setupcheck.IsInternal(remote), !setupcheck.IsInternal(local):
		return failed, fmt.Sprintf("%s. This request came from %s", shared, local), reportClient
	}
	return unknown, fmt.Sprintf("the client counts as %s, but this host has %s", a.Counted, local),
		"That is right if it is the address of this host's NAT. If it is your balancer or CDN, all clients share it. " + reportClient
}

func trustFix(a *setupcheck.Address, at setupcheck.Integration, header string) string {
	switch {
	case !a.Peer.IsValid():
		return "Make the gateway or framework that supplies ip trust that proxy."
	case at == setupcheck.ForwardAuth && a.Header != "" && a.Header != header:
		return "Make your gateway trust that proxy, and take the client's address from " + header + "."
	case !slices.Contains(a.Reads, header):
		return fmt.Sprintf("In the policy's client_ip, list %s in trusted_proxies, and %s in headers.", a.Counted, header)
	case at == setupcheck.Proxy:
		return fmt.Sprintf("Add %s to the policy's client_ip.trusted_proxies, or with --limit to --trusted-proxies.", a.Counted)
	}
	return fmt.Sprintf("Add %s to the policy's client_ip.trusted_proxies.", a.Counted)
}

// forgeAddress sends a false address in each header that may be read. It returns their names.
func (t *trial) forgeAddress() (tried []string) {
	for _, v := range t.first.views() {
		if v.Address != nil {
			for _, name := range slices.Concat(v.Address.Reads, setupcheck.AddressHeaders) {
				tried = appendNew(tried, name)
			}
		}
	}
	forged := netip.MustParseAddr("198.51.100.77") // for documentation (RFC 5737), so it is nobody's
	isFooled := func(v view) bool { return v.Address != nil && v.Address.Counted == forged }
	for _, name := range tried {
		r := t.request.withHeader(name, show.If(name == "Forwarded", "for=")+forged.String())
		r.forgesAddress = true
		o := t.send(r, t.harmlessOrder()) // the application's answer does not matter
		if o == nil {
			continue
		}
		for _, v := range o.views() {
			if isFooled(v) {
				t.explainForgedAddress(name, v.Address, o.local)
			}
		}
	}
	return tried
}

func (t *trial) explainForgedAddress(header string, a *setupcheck.Address, local netip.Addr) {
	text := "a client can choose its own address with " + header
	own := t.trustedAddress(local)
	isReported := a.Peer == own || slices.Contains(a.Forwarded, setupcheck.Forwarded{Header: a.Header, Address: own})
	switch {
	case a.IsTrusted:
		t.say(failed, text+", because the policy trusts public addresses", "List only your own proxies in client_ip.trusted_proxies.")
	case own.IsValid() && isReported:
		t.explainTrustedHost(header, own)
	default:
		t.say(failed, text, "Make your outermost proxy overwrite or remove that header, and trust only as many proxies as you have. "+
			"If a proxy trusts this host, verify from outside.")
	}
}

// trustedAddress returns the internal address by which the policy knows this host, if it trusts that as a proxy.
func (t *trial) trustedAddress(local netip.Addr) netip.Addr {
	for _, v := range t.first.views() {
		if a := v.Address; a != nil && a.IsTrusted && setupcheck.IsInternal(a.Counted) {
			if verdict, _, _ := judgeAddress(a, v.at.Integration, local, t.first.remote); verdict != failed {
				return a.Counted
			}
		}
	}
	return netip.Addr{}
}

// explainTrustedHost fails unless the policy names this very host as a proxy. In a range, it may be any client.
func (t *trial) explainTrustedHost(header string, own netip.Addr) {
	isInRange := func(v view) bool { return v.Address != nil && v.Address.Counted == own && v.Address.TrustsNeighbors }
	if slices.ContainsFunc(t.first.views(), isInRange) {
		t.say(failed, fmt.Sprintf("a client can forge %s, because the policy trusts a whole range of addresses, which includes this host's %s", header, own),
			"List only your own proxies in client_ip.trusted_proxies. If this host is one of them, verify from outside.")
		return
	}
	t.say(noted, fmt.Sprintf("this host can forge %s, because the policy trusts %s as a proxy", header, own),
		"Verify from another host to see what clients can do.")
}
