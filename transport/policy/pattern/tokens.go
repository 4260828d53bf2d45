package pattern

import (
	"regexp"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/transport/caller"
)

// This file recognizes the tokens in a path that no pattern describes.

const (
	// minAnnouncedToken is the shortest token after one of tokenRoutes, as in /verify/48213.
	minAnnouncedToken = 5
	// minRandomToken is the shortest token elsewhere. Most IDs are shorter.
	minRandomToken = 32
)

// tokenRoutes are the words of routes that carry a token, as in /password-reset/TOKEN.
var tokenRoutes = []string{
	"activate", "activation", "confirm", "confirmation", "hook", "invitation", "invite", "magic", "otp", "password", "recover",
	"recovery", "reset", "secret", "share", "token", "unsubscribe", "verification", "verify", "webhook",
}

var (
	// formatSuffix matches the end of TOKEN.json or TOKEN:accept.
	formatSuffix = regexp.MustCompile(`[.:][A-Za-z]{1,12}$`)
	uuid         = regexp.MustCompile(`^[[:xdigit:]]{8}(-[[:xdigit:]]{4}){3}-[[:xdigit:]]{12}$`)
	longRun      = regexp.MustCompile(`[[:alnum:]]{12,}`)
)

// ReplaceTokens returns an escaped path with what replace returns for each segment that looks like a token. That is a
// long random one, or any value after a word such as reset. replace gets the segment without a suffix such as .json.
func ReplaceTokens(path string, replace func(token string) string) string {
	segments := strings.Split(path, "/")
	isAnnounced := false
	for i, segment := range segments {
		switch {
		case isFixed(segment):
			isAnnounced = isAnnounced || announcesToken(segment)
		case len(segment) >= minRandomToken || (isAnnounced && len(segment) >= minAnnouncedToken):
			suffix := formatSuffix.FindString(segment)
			if token := strings.TrimSuffix(segment, suffix); isAnnounced || isRandom(token) {
				segments[i] = replace(token) + suffix
			}
		}
	}
	return strings.Join(segments, "/")
}

func announcesToken(segment string) bool {
	isRoute := func(word string) bool { return slices.Contains(tokenRoutes, strings.TrimSuffix(word, "s")) }
	if isOneWord := !strings.ContainsFunc(segment, func(r rune) bool { return r < 'a' || r > 'z' }); isOneWord {
		return isRoute(segment)
	}
	return slices.ContainsFunc(caller.WordsOf(segment), isRoute)
}

// isRandom is false for a title such as 10-things-to-do-in-paris, and for a UUID, which is usually an ID.
func isRandom(text string) bool {
	isNoWord := func(run string) bool { return !isFixed(run) && strings.Trim(run, "0123456789") != "" }
	return len(text) >= minRandomToken && !uuid.MatchString(text) && slices.ContainsFunc(longRun.FindAllString(text, -1), isNoWord)
}

// HasLiteral reports whether the pattern writes a segment out.
func (p *Pattern) HasLiteral(text string) bool {
	return slices.ContainsFunc(p.Segments, func(s segment) bool { return !s.Wild && strings.EqualFold(s.Text, text) })
}

// HasWildcardNamed reports whether the name of one of the pattern's wildcards fits.
func (p *Pattern) HasWildcardNamed(fits func(name string) bool) bool {
	return fits(p.Rest) || slices.ContainsFunc(p.Segments, func(s segment) bool { return s.Wild && fits(s.Text) })
}
