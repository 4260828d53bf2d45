package access

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"sync/atomic"
)

// Tokens are the tokens of a file. They are safe for concurrent use. A nil *Tokens means that the
// node requires no token.
type Tokens struct {
	path   string
	all    atomic.Pointer[map[hash]owner]
	failed atomic.Bool
}

// Open reads a token file.
func Open(path string) (*Tokens, error) {
	t := &Tokens{path: path}
	return t, t.Reload()
}

// Reload reads the file again. After an error the previous tokens stay active.
func (t *Tokens) Reload() error {
	all, err := readFile(t.path)
	t.failed.Store(err != nil)
	if err != nil {
		return fmt.Errorf("read tokens: %w", err)
	}
	t.all.Store(&all)
	return nil
}

// Failed reports whether the last Reload returned an error.
func (t *Tokens) Failed() bool { return t != nil && t.failed.Load() }

// Count returns the number of tokens.
func (t *Tokens) Count() int { return len(*t.all.Load()) }

// find returns the owner of a token. It looks up the token's hash, so its timing reveals nothing
// about the valid tokens.
func (t *Tokens) find(token string) (o owner, known bool) {
	o, known = (*t.all.Load())[sha256.Sum256([]byte(token))]
	return o, known
}

// New generates a token, and its line for the token file.
func New(name string, role Role) (token, line string, err error) {
	if !validName(name) {
		return "", "", fmt.Errorf("name %.40q: want at most %d bytes of printable text without spaces", name, maxName)
	}
	token = "stint_" + rand.Text() // the prefix lets secret scanners find it
	sum := sha256.Sum256([]byte(token))
	return token, fmt.Sprintf("%s %s %s%s", name, role, hashPrefix, hex.EncodeToString(sum[:])), nil
}
