package cli

import (
	"bytes"
	"fmt"
	"unicode"
	"unicode/utf8"

	"github.com/stint-limiter/stint/transport/policy"
)

// leastSecret is the least length of a secret, in bytes.
const leastSecret = 16

// AcceptSecretFlag names a file that may be empty. So it can wait for the day on which the secret
// is changed.
const AcceptSecretFlag = "accept-secret-file"

// ReadKey reads a secret from a file, without the white space around it. It returns nil if there is
// no path.
func ReadKey(flag, path string) ([]byte, error) {
	if path == "" {
		return nil, nil
	}
	b, err := ReadFile("--"+flag, path)
	if err != nil {
		return nil, err
	}
	b = bytes.TrimSpace(asText(b))
	if len(b) == 0 && flag == AcceptSecretFlag {
		return nil, nil
	}
	if len(b) < leastSecret {
		return nil, fmt.Errorf("--%s %s: %d bytes; want at least %d (generate a secret with: head -c 32 /dev/urandom | base64)", flag, path, len(b), leastSecret)
	}
	return b, nil
}

// asText returns a text without the byte order mark and the UTF-16 of Windows, so that it is the
// same key however an editor has saved it. A key of random bytes stays as it is.
func asText(b []byte) []byte {
	text := policy.UTF8(b)
	if bytes.ContainsFunc(bytes.TrimSpace(text), func(r rune) bool { return r == utf8.RuneError || !unicode.IsPrint(r) }) {
		return b
	}
	return text
}
