package verify

import (
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/cmd/stint/internal/show"
	"github.com/stint-limiter/stint/transport/diagnosis/setupcheck"
)

// This file says whether another spelling of the path reaches the application past a rule.

// nowhere is a segment that no application has.
const nowhere = "stint-verify-no-such-path"

// assetSuffix stands for those of all static files. Rails takes it for a format, like any other.
const assetSuffix = "css"

// maxRespelledSegments bounds the requests for a long path.
const maxRespelledSegments = 16

type spelling struct {
	path string
	// fix is for a request that is checked, but not by all of its rules.
	fix string
}

// spellingsOf returns the paths that some framework or gateway takes for this one. A rule counts most of them by itself,
// but a gateway may route them past the check.
func spellingsOf(path string) (all []spelling) {
	add := func(other, fix string) {
		if other != path && !slices.ContainsFunc(all, func(s spelling) bool { return s.path == other }) {
			all = append(all, spelling{other, fix})
		}
	}
	addAsIs := func(other string) {
		add(other, fmt.Sprintf("Add %q to the rule's match, or make your gateway refuse that path.", other))
	}
	addAsIs("/index.php" + path)
	bare := strings.TrimRight(path, "/")
	if bare == "" {
		return all
	}
	last := strings.LastIndex(bare, "/") + 1 // where the last segment starts
	for _, other := range inOtherCase(path) {
		add(other, "Remove ignore_case: false from the policy.")
	}
	addAsIs(bare + ".json")
	addAsIs(bare)
	addAsIs(bare + "/")
	addAsIs(bare + ";x")
	addAsIs(bare + "%0A") // the $ of a route or a rewrite can match before a final newline
	addAsIs("/" + path)
	addAsIs("/x/.." + path)
	if path[last] != '%' {
		addAsIs(fmt.Sprintf("%s%%%02X%s", path[:last], path[last], path[last+1:]))
	}
	if second := strings.Index(bare[1:], "/") + 1; second > 0 { // nginx's location /api also takes /apilogin
		add(path[:second]+path[second+1:], fmt.Sprintf("End the prefix %s with a slash in your gateway's route.", path[:second]))
	}
	return all
}

// firstLetter matches a segment up to its first letter that is no part of an escape.
var firstLetter = regexp.MustCompile(`/(%[[:xdigit:]]{2}|[^/%a-zA-Z])*[a-zA-Z]`)

// inOtherCase changes one segment at a time, because a gateway's prefix or an ID may need its own case.
func inOtherCase(path string) (others []string) {
	for _, span := range firstLetter.FindAllStringIndex(path, maxRespelledSegments) {
		at := span[1] - 1
		others = append(others, path[:at]+swapCase(path[at:at+1])+path[at+1:])
	}
	return others
}

func swapCase(letter string) string {
	if upper := strings.ToUpper(letter); upper != letter {
		return upper
	}
	return strings.ToLower(letter)
}

func (t *trial) checkSpellings() {
	all := spellingsOf(t.request.path)
	if bare := strings.TrimRight(t.request.path, "/"); bare != "" && t.request.isSafe() {
		all = append(all, spelling{bare + "." + assetSuffix, fmt.Sprintf("Stint takes that path for a static file unless it sees the response. "+
			"Use stint proxy, ext_proc or middleware, add %q to the rule's match, or make your application refuse other formats.", bare+".{format}")})
	}
	absent := map[string]*observation{}
	var undecided []string
	for _, s := range all {
		o := t.tryEvasion(t.request.withPath(s.path), t.losesRules)
		if o == nil || isStaticFile(s.path, &o.response) {
			continue
		}
		switch t.judgeVariation(o, t.absentPaths(s.path, absent)) {
		case failed:
			t.explainSpelling(s, o)
		case unknown:
			undecided = append(undecided, s.path)
		default:
		}
	}
	if len(undecided) > 0 {
		fix := fmt.Sprintf("Try them by hand. The original gets status %d; valid credentials or a valid body may make it distinct.", t.first.status)
		if t.mayLackCSRFToken() {
			fix = fmt.Sprintf("The original gets status %d, perhaps for a missing CSRF token. %s", t.first.status, sendCSRFToken)
		}
		t.say(unknown, "a rule does not match "+strings.Join(undecided, ", ")+", and the responses do not show whether the application serves those", fix)
	}
	t.sayOtherwise(fmt.Sprintf("no other spelling of the path evades a rule (%d tried)", len(all)))
}

// isStaticFile reports whether the site has a real stylesheet of the route's name.
func isStaticFile(path string, r *response) bool {
	return strings.HasSuffix(path, "."+assetSuffix) && r.mediaType() == "text/css"
}

// absentPaths returns the responses to paths that do not exist: one at the root, and one beside the original if the
// spelling is there too. They end as the spelling does, because a catch-all may need a final slash. known keeps them.
func (t *trial) absentPaths(spelled string, known map[string]*observation) (responses []*response) {
	bare := strings.TrimRight(t.request.path, "/")
	parents := []string{"/"}
	if parent := bare[:strings.LastIndex(bare, "/")+1]; len(parent) > 1 && strings.HasPrefix(spelled, parent) {
		parents = append(parents, parent)
	}
	for _, parent := range parents {
		path := parent + nowhere + show.If(strings.HasSuffix(spelled, "/"), "/")
		if _, isSent := known[path]; !isSent {
			known[path] = t.send(t.request.withPath(path), setupcheck.Peek)
		}
		if o := known[path]; o != nil {
			responses = append(responses, &o.response)
		}
	}
	return responses
}

// judgeVariation takes no refusal for a missing CSRF token as proof, because every handler of an application gives the same one.
func (t *trial) judgeVariation(o *observation, absent []*response) status {
	verdict := judgeSpelling(&o.response, &t.first.response, absent)
	if verdict == failed && t.mayLackCSRFToken() {
		return unknown
	}
	return verdict
}

// judgeSpelling fails a spelling only if the application treats it like the original, and unlike paths that do not exist.
func judgeSpelling(spelled, original *response, absent []*response) status {
	isNotFound := func(r *response) bool {
		return r.status == http.StatusNotFound || r.status == http.StatusMethodNotAllowed
	}
	likeAbsent := slices.IndexFunc(absent, func(a *response) bool { return spelled.looksLike(a) && spelled.mediaType() == a.mediaType() })
	switch isAlike := spelled.looksLike(original); {
	case isNotFound(original) || original.status >= http.StatusBadGateway || len(absent) == 0:
		return unknown
	case isAlike && likeAbsent < 0:
		return failed
	case isAlike:
		return judgeByBody(spelled, original, absent[likeAbsent])
	case likeAbsent >= 0 || spelled.err != nil || isNotFound(spelled) || spelled.status == http.StatusBadRequest || spelled.redirect() != "":
		return passed
	}
	return unknown // Rails can answer /login with 302, and /login.json with 401
}

// judgeByBody is for an application that has one status for everything.
func judgeByBody(spelled, original, absent *response) status {
	switch {
	case original.mediaType() != absent.mediaType():
		return passed
	case original.body == absent.body:
		return unknown
	case spelled.body == original.body:
		return failed
	case spelled.body == absent.body:
		return passed
	}
	return unknown
}

func (t *trial) explainSpelling(s spelling, o *observation) {
	text := fmt.Sprintf("%s %s gets the same response, but ", t.request.method, s.path)
	lost := "is not counted by " + theRules(o.lostRules(t.first))
	switch {
	case !o.isChecked():
		t.say(failed, text+"no node sees it", "Add the check to the route that serves that path, or to all routes.")
	case o.isAt(setupcheck.RateLimitFilter):
		t.say(failed, text+lost, "Make the route in Envoy match that path too.")
	default:
		t.say(failed, text+lost, s.fix)
	}
}
