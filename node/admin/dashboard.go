package admin

import (
	"crypto/sha256"
	"embed"
	"encoding/base64"
	"net/http"
	"regexp"
	"strings"
	"sync"
)

//go:embed dashboard
var dashboardFiles embed.FS

var (
	scriptTag     = regexp.MustCompile(`<script src="([\w.-]+)"></script>`)
	stylesheetTag = regexp.MustCompile(`<link rel="stylesheet" href="([\w.-]+)">`)
)

// dashboardPage returns index.html with its scripts and styles inlined, so that a load balancer
// cannot mix the files of two releases. It also returns the content security policy: the page may
// run these scripts and call this node, and nothing else.
var dashboardPage = sync.OnceValues(func() (page, securityPolicy string) {
	page = stylesheetTag.ReplaceAllStringFunc(dashboardFile("index.html"), func(tag string) string {
		return "<style>\n" + dashboardFile(stylesheetTag.FindStringSubmatch(tag)[1]) + "</style>"
	})
	var hashes []string
	page = scriptTag.ReplaceAllStringFunc(page, func(tag string) string {
		script := dashboardFile(scriptTag.FindStringSubmatch(tag)[1])
		sum := sha256.Sum256([]byte(script))
		hashes = append(hashes, "'sha256-"+base64.StdEncoding.EncodeToString(sum[:])+"'")
		return "<script>" + script + "</script>"
	})
	return page, "default-src 'none'; connect-src 'self'; style-src 'unsafe-inline'; " +
		"script-src " + strings.Join(hashes, " ") + "; form-action 'none'; frame-ancestors 'none'; base-uri 'none'"
})

func dashboardFile(name string) string {
	text, err := dashboardFiles.ReadFile("dashboard/" + name)
	if err != nil {
		panic(err) // index.html names a file that does not exist
	}
	return string(text)
}

// dashboard serves the web dashboard of the cluster.
func (*api) dashboard(w http.ResponseWriter, _ *http.Request) {
	page, securityPolicy := dashboardPage()
	h := w.Header()
	h.Set("Content-Type", "text/html; charset=utf-8")
	h.Set("Content-Security-Policy", securityPolicy)
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Referrer-Policy", "no-referrer")
	h.Set("Cache-Control", "no-cache")
	_, _ = w.Write([]byte(page))
}
