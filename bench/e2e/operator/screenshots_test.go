//go:build e2e && screenshots

package operator

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
)

// These tests stage incidents on real nodes, and take pictures of the dashboard: make screenshots.

const (
	manualImages = "../../../docs/images"
	sceneImages  = "../../../out/screenshots"
	// calmTime and incidentTime fill the graph, and show the dashboard what is usual.
	calmTime, incidentTime = 200 * time.Second, 45 * time.Second
)

const scenePolicy = `name: maps
client_ip: { trusted_proxies: [] }
tables: { customers: customers.csv }
attributes:
  api_key:  { header: X-Api-Key, secret: true }
  customer: { table: customers, by: api_key, column: customer }
key: [customer, ip]
rules:
  burst: { limits: 60/1s }
  quota: { limits: 1000000/month fixed_window }
  tiles: { match: "GET /v1/tiles/{z}/{x}/{y}", limits: 5000/1m }
  routing: { match: POST /v1/routes, key: everyone, limits: 40/1s, fair: { by: customer } }
`

var sceneCustomers = []string{"acme", "globex", "initech", "umbrella"}

func (b *checksBody) addRequest(method, path, apiKey, ip string) {
	b.Checks = append(b.Checks, params{"attributes": params{"method": method, "path": path, "api_key": apiKey, "ip": ip}})
}

// stage runs calm traffic and then an incident on three nodes, with the dashboard open.
func stage(t *testing.T, incident checksBody) (*proc.Cluster, *browser) {
	table := "api_key,customer\n"
	var calm checksBody
	for i, customer := range sceneCustomers {
		table += customer + "-secret," + customer + "\n"
		method, path := "GET", []string{"/v1/tiles/7/66/42", "/v1/search", "/v1/places/1042", "/v1/routes"}[i]
		if path == "/v1/routes" {
			method = "POST"
		}
		calm.addRequest(method, path, customer+"-secret", fmt.Sprint("198.51.100.", 10+i))
	}
	policy := kit.TempFile(t, "maps.yaml", scenePolicy)
	kit.WriteFile(t, filepath.Join(filepath.Dir(policy), "customers.csv"), table+"leaked-secret,acme\n")
	c := kit.StartWithDisks(t, 3, "--policy", policy)
	sendTraffic(t, c.Nodes[1], calm)
	time.Sleep(calmTime)
	b := openBrowser(t, c.Nodes[0].AdminURL())
	sendTraffic(t, c.Nodes[1], incident)
	time.Sleep(incidentTime)
	return c, b
}

// screenshot saves the top of the page in a theme. A height of 0 means the whole page.
func (b *browser) screenshot(file, theme string, width, height int) {
	b.t.Helper()
	b.call("Emulation.setEmulatedMedia", params{"features": []params{{"name": "prefers-color-scheme", "value": theme}}}, nil)
	b.call("Emulation.setScrollbarsHidden", params{"hidden": true}, nil) // the top of a longer page would have one
	b.resize(width, max(height, 600))
	if height == 0 {
		whole, err := strconv.Atoi(b.eval(`document.documentElement.scrollHeight`))
		b.check("the height of the page", err)
		b.resize(width, whole)
	}
	time.Sleep(2500 * time.Millisecond) // the next refresh draws the graphs at this width
	if b.eval(`document.documentElement.scrollWidth > document.documentElement.clientWidth`) != "false" {
		b.t.Errorf("%s: the page scrolls sideways", file)
	}
	var picture struct{ Data []byte }
	b.call("Page.captureScreenshot", nil, &picture)
	b.check("mkdir", os.MkdirAll(filepath.Dir(file), 0o755))
	b.check("write", os.WriteFile(file, picture.Data, 0o644))
}

func (b *browser) screenshotScene(scene string) {
	for _, theme := range []string{"light", "dark"} {
		for _, width := range []int{1200, 390} {
			b.screenshot(filepath.Join(sceneImages, fmt.Sprintf("%s-%s-%d.png", scene, theme, width)), theme, width, 0)
		}
	}
}

func TestScreenshotsOfALeak(t *testing.T) {
	t.Parallel()
	var leak checksBody
	for i := range 20 {
		leak.addRequest("GET", fmt.Sprintf("/v1/tiles/9/%d/170", 260+i), "leaked-secret", fmt.Sprint("203.0.113.", i+1))
	}
	c, b := stage(t, leak)
	b.waitFor("#trouble", "customer=acme is sending", "customers.csv, row 6")
	b.screenshotScene("leak")
	b.screenshot(filepath.Join(manualImages, "dashboard.png"), "light", 1200, 0)
	b.screenshot(filepath.Join(manualImages, "overview.png"), "light", 1200, 956) // its top, for the README
	b.click("#trouble .link", "customer=acme")
	b.waitFor("#senders", "203.0.113.0/24")
	b.screenshot(filepath.Join(manualImages, "key.png"), "light", 900, 920)
	b.screenshot(filepath.Join(sceneImages, "leak-panel-dark-390.png"), "dark", 390, 1400)
	b.navigate(c.Nodes[0].AdminURL())
	b.waitFor("#trouble", "customer=acme is sending")
	c.Nodes[0].Kill()
	b.waitFor("#stale", "Cannot connect")
	b.screenshot(filepath.Join(manualImages, "stale.png"), "light", 1200, 620)
}

func TestScreenshotsOfAFlood(t *testing.T) {
	t.Parallel()
	var flood checksBody
	for i := range 60 {
		flood.addRequest("GET", "/v1/search", "", fmt.Sprintf("2001:db8:%x00::1", i+1))
	}
	_, b := stage(t, flood)
	b.waitFor("#trouble", "GET /v1/search")
	b.screenshotScene("flood")
}

func TestScreenshotsOfASqueeze(t *testing.T) {
	t.Parallel()
	var squeeze checksBody
	for range 11 {
		squeeze.addRequest("POST", "/v1/routes", "globex-secret", "198.51.100.11")
	}
	_, b := stage(t, squeeze)
	b.waitFor("#trouble", "globex")
	b.screenshotScene("squeeze")
}
