package resp

import (
	"net/http"
	"strings"

	"github.com/stint-limiter/stint/transport"
)

// A session is what a connection has said about itself.
type session struct {
	door  *Door
	id    int64  // of the connection
	resp3 bool   // the client asked for version 3 of the protocol
	name  string // by CLIENT SETNAME

	transaction *transaction // nil: no MULTI
	// the commands of a transaction whose EXEC has come; they are carried out before any other
	executing []byte

	token             string // by AUTH or HELLO
	authorizedVersion uint64 // Door.forgets+1 when the guard last let the token pass; 0: it did not
}

// authorize returns the answer to a client that may not ask, or "". The guard is asked once, and
// again when its answers may have changed.
func (s *session) authorize() string {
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

// authenticate takes a token for the connection. It returns the answer if that is an error, or "".
// A wrong token changes nothing.
//
// A node that needs no token accepts every one, as its other doors do. So all clients can send
// tokens before the nodes want them.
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

// setName keeps the connection's name. It returns the answer if that is an error, or "".
func (s *session) setName(name []byte) string {
	if strings.ContainsFunc(string(name), func(r rune) bool { return r <= ' ' || r > '~' }) {
		return "-ERR Client names cannot contain spaces, newlines or special characters."
	}
	s.name = string(name)
	return ""
}

// reset makes the session as it was when the connection began.
func (s *session) reset() { *s = session{door: s.door, id: s.id} }

// A Guard authorizes a token, which is "" if the client sent none. It returns nil to accept, a
// Problem with status 401 for an unknown token, or one with 403 for a token that lacks permission.
type Guard func(token string) *transport.Problem
