package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stint-limiter/stint/docs/manual"
)

// wholeLists returns the lists that only the site has, by the page that each is appended to.
// They copy --help and /metrics, so they are not committed.
func wholeLists(t *testing.T) map[string]string {
	return map[string]string{
		"docs/reference/commands.md": commandsReference(),
		"docs/reference/settings.md": settingsReference(),
		"docs/reference/metrics.md":  metricsReference(t),
	}
}

// The links of each list work once it is appended to its page. .ci/site/build sets STINT_SITE_SOURCE to
// its copy of the manual, and this test then appends the lists there.
func TestReferenceLists(t *testing.T) {
	pages := map[string]string{}
	for page, list := range wholeLists(t) {
		pages[page] = manual.Page(t, page) + "\n" + list
	}
	for page, text := range pages {
		checkLinksOf(t, page, text, pages)
		if site := os.Getenv("STINT_SITE_SOURCE"); site != "" {
			if err := os.WriteFile(filepath.Join(site, page), []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
		}
	}
}
