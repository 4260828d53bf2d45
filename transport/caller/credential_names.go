package caller

import (
	"regexp"
	"slices"
	"strings"
)

var wordOfName = regexp.MustCompile(`[A-Z]+[a-z]*|[a-z]+`)

// WordsOf returns the words of a name in lower case: acme, api and key for X-Acme-Api-Key or acmeApiKey.
func WordsOf(name string) []string {
	words := wordOfName.FindAllString(name, -1)
	for i := range words {
		words[i] = strings.ToLower(words[i])
	}
	if len(words) > 1 && words[0] == "x" {
		return words[1:]
	}
	return words
}

var (
	credentialWords = []string{"apikey", "apitoken", "authtoken", "credential", "jwt", "passphrase", "password", "secret"}
	// secretKeys precede "key" in the name of a credential. Most other keys are IDs.
	secretKeys = []string{
		"access", "admin", "api", "app", "application", "auth", "client", "functions", "ingest", "licence", "license",
		"master", "private", "secret", "service", "session", "subscription", "write",
	}
	// harmlessTokens precede "token" in a name that is no credential's.
	harmlessTokens = []string{"continuation", "cursor", "idempotency", "max", "next", "page", "pagination", "per", "sync"}
	// questions begin the name of a flag, such as has_api_key.
	questions = []string{"has", "is", "no", "with"}
)

// IsNamedAsCredential reports whether a name says that its value is a credential, as xi-api-key and X-Token do. Its last
// words decide, so api_key_id, max_tokens, sort_key and page_token are none.
func IsNamedAsCredential(name string) bool {
	words := WordsOf(name)
	if len(words) == 0 || slices.Contains(questions, words[0]) {
		return false
	}
	last, before := words[len(words)-1], ""
	if len(words) > 1 {
		before = words[len(words)-2]
	}
	switch last {
	case "key":
		return slices.Contains(secretKeys, before)
	case "token":
		return !slices.Contains(harmlessTokens, before)
	}
	return slices.Contains(credentialWords, last)
}
