package resp

import (
	"net/http"
	"net/netip"
	"strings"

	"github.com/stint-limiter/stint/transport"
)

// A session is the protocol state of one connection.
type session struct {
	door  *Door
	id    int64  // of the connection
	resp3 bool   // the client negotiated RESP3
	name  string // by CLIENT SETNAME

	from       netip.Addr
	isOutsider bool // see Config.Outsiders

	transaction *transaction // nil outside MULTI
	// executing holds the remaining commands of a transaction after EXEC. They run before any new
	// input.
	executing []byte

	token             string // by AUTH or HELLO
	authorizedVersion uint64 // Door.guardVersion+1 when the guard last accepted the token, or 0
}

// authorize returns the error reply for an unauthorized client, or "". The guard's approval is
// cached until Server.Forget is called.
func (s *session) authorize() string {
	if s.isOutsider {
		p := s.door.outsiders.RefuseOutsider("")
		s.door.unauthorized(s.from, p)
		return "-NOPERM " + p.Detail
	}
	if s.door.guard == nil {
		return ""
	}
	now := s.door.guardVersion.Load() + 1
	if s.authorizedVersion == now {
		return ""
	}
	p := s.door.guard(s.token)
	switch {
	case p == nil:
		s.authorizedVersion = now
		return ""
	case p.Status == http.StatusForbidden:
		return "-NOPERM " + p.Detail
	}
	return "-NOAUTH Authentication required: send AUTH with a token of this node"
}

// authenticate sets the connection's token. It returns an error reply, or "". An unknown token
// changes nothing.
//
// A node that requires no token accepts any, as its other doors do. Clients can thus be given
// tokens before the nodes require them.
func (s *session) authenticate(token []byte) string {
	if s.door.guard == nil {
		return ""
	}
	now := s.door.guardVersion.Load() + 1
	p := s.door.guard(string(token))
	if p != nil && p.Status != http.StatusForbidden {
		return "-WRONGPASS " + p.Detail
	}
	s.token, s.authorizedVersion = string(token), 0
	if p == nil {
		s.authorizedVersion = now
	}
	return ""
}

// setName sets the connection's name. It returns an error reply, or "".
func (s *session) setName(name []byte) string {
	if strings.ContainsFunc(string(name), func(r rune) bool { return r <= ' ' || r > '~' }) {
		return "-ERR Client names cannot contain spaces, newlines or special characters."
	}
	s.name = string(name)
	return ""
}

// reset restores the session's initial state.
func (s *session) reset() {
	*s = session{door: s.door, id: s.id, from: s.from, isOutsider: s.isOutsider}
}

// A Guard authorizes a token, which is "" if the client sent none. It returns nil to accept, a
// Problem with status 401 for an unknown token, or one with 403 for a token that lacks permission.
type Guard func(token string) *transport.Problem
