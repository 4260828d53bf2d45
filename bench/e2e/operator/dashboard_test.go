//go:build e2e

package operator

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/internal/prereq"
)

// The dashboard shows the whole cluster in a real browser. It renders callers' input as text, never
// as markup.
func TestDashboard(t *testing.T) {
	t.Parallel()
	show := chromium(t)
	c := kit.StartCluster(t, 2, "--policy", kit.TempFile(t, "shop.yaml", kit.ShopPolicy))
	const markup = `<img src=x onerror=document.title='run'>`
	for i := range 6 {
		kit.CheckAsUser(t, c.Nodes[i%2], "busy", "/search")
		kit.CheckAsUser(t, c.Nodes[i%2], markup, "/search")
	}
	kit.Expect(t, kit.ExitOK, "blocked", "block", "user=7", "--reason=<b>why</b>", "--admin="+c.Nodes[0].Admin())
	text := show("http://" + c.Nodes[1].Admin() + "/#user=busy")
	for _, want := range []string{
		"2 nodes", "n0", "n1 (self)", "user=busy", "shop/search", "0 of 2", // the table
		"&lt;img src=x", "&lt;b&gt;why&lt;/b&gt;",
		"denied for another", " minutes</span>", // from explain, for the key in the link
		"No partitions are moving.",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("the page does not say %q", want)
		}
	}
	if strings.Contains(text, "took over") {
		t.Error("the page of a healthy cluster lists the partitions that moved at its start")
	}
	if strings.Contains(text, "<img src=x") || strings.Contains(text, "<title>run") {
		t.Error("a key is rendered as markup, want text")
	}
	if typed := show("http://" + c.Nodes[1].Admin() + "/#user=50%"); !strings.Contains(typed, `user="50%"</h2>`) || !strings.Contains(typed, "n1 (self)") {
		t.Errorf("a link with an unescaped %% shows\n%s\nwant the key and the members", typed)
	}
	if t.Failed() {
		t.Log(text)
	}
}

// The dashboard shows which partitions are moving, and the faults of each node. A node that does
// not report its faults is not shown as healthy.
func TestDashboardSaysWhatWentWrong(t *testing.T) {
	t.Parallel()
	show := chromium(t)
	answers := map[string]string{
		"/v1/steering": `{"records":[]}`,
		"/v1/members": `{"ring":"52065a2e","members":[
			{"name":"n0","state":"alive","serving":true,"self":true,"start_id":1700000000000000000},{"name":"n1","state":"alive","serving":true,"start_id":1700000000000000000},
			{"name":"n2","state":"alive","serving":true,"start_id":1700000000000000000},{"name":"old","state":"alive","serving":true,"start_id":1700000000000000000}]}`,
		"/v1/top": `{"nodes":4,"entries":[],"conditions":{"n0":{"coming":0,"faults":[]},
			"n1":{"coming":0,"move":"n1 took over 7 partitions.","faults":[{"cause":"log","count":2,"text":"The log lost <i>2</i> lines."}]},
			"n2":{"coming":12,"move":"n2 is taking over 12 partitions: 12 from n0.","faults":[]}}}`,
	}
	text := show(dashboardOver(t, "", func(path string) string { return answers[path] }))
	for _, want := range []string{"Partitions are moving.", "n2 is taking over 12 partitions: 12 from n0.", "<li>The log lost &lt;i&gt;2&lt;/i&gt; lines.</li>", "No faults on n0 (since 14 Nov 2023 ", "No report from old ("} {
		if !strings.Contains(text, want) {
			t.Errorf("the page does not say %q", want)
		}
	}
	if strings.Contains(text, "n1 took over") {
		t.Error("the page shows a finished move, want only the one in progress")
	}
	if t.Failed() {
		t.Log(text)
	}
}

const (
	calmMembers = `{"ring":"52065a2e","members":[{"name":"n0","state":"alive","serving":true,"self":true}]}`
	// useDashboard is the start of a script that simulates a user. What the script passes to report
	// ends up in the page.
	useDashboard = `const wait = ms => new Promise(r => setTimeout(r, ms)), report = text => { top.document.body.dataset.report = text; };
		const rows = () => [...document.querySelectorAll("#top tr")].slice(1).map(r => r.innerText.replace(/\s+/g, " "));
		addEventListener("load", async () => { while (!rows().length) await wait(50); `
)

// dashboardOver serves the dashboard with fake API responses and an extra script. It returns the
// page's URL.
func dashboardOver(t *testing.T, script string, answer func(path string) string) string {
	_, page := kit.AdminPage(t, kit.StartCluster(t, 1).Nodes[0], "/")
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/" {
			fmt.Fprintf(w, "%s<script>%s</script>", page, script)
			return
		}
		fmt.Fprint(w, answer(r.URL.Path))
	}))
	t.Cleanup(s.Close)
	return s.URL
}

// topWith returns a response of /v1/top with these entries.
func topWith(entries ...string) string {
	return `{"seconds":60,"nodes":1,"conditions":{},"rules":[],"entries":[` + strings.Join(entries, ",") + `]}`
}

// The chart starts with the nodes' usage history instead of empty.
func TestDashboardShowsThePastAtOnce(t *testing.T) {
	t.Parallel()
	now := time.Now().UTC()
	minute := now.Truncate(time.Minute).Add(-2 * time.Minute)
	answers := map[string]string{
		"/v1/steering": `{"records":[]}`, "/v1/members": calmMembers, "/v1/top": topWith(),
		"/v1/usage": fmt.Sprintf(`{"to":%q,"periods":[{"from":%q,"entries":[{"policy":"shop","rule":"search","allowed":1800,"denied":720}]}]}`, now.Format(time.RFC3339), minute.Format(time.RFC3339)),
	}
	text := chromium(t)(dashboardOver(t, "", func(path string) string { return answers[path] }))
	if want := "Last 5 minutes, peak 42.0 per second"; !strings.Contains(text, want) {
		t.Errorf("the page does not say %q:\n%s", want, text)
	}
}

// A crashed node is removed after a minute. Until it is replaced, the page must not claim that nothing is wrong.
func TestDashboardNamesARemovedNode(t *testing.T) {
	t.Parallel()
	answers := map[string]string{
		"/v1/steering": `{"records":[]}`, "/v1/usage": `{"periods":[]}`,
		"/v1/top":     `{"nodes":1,"entries":[],"conditions":{"n0":{"faults":[{"cause":"lost-member","now":true,"text":"n1 was removed."}]}}}`,
		"/v1/members": `{"ring":"52065a2e","members":[{"name":"n0","state":"alive","serving":true,"self":true},{"name":"n1","state":"forgotten"}]}`,
	}
	text := chromium(t)(dashboardOver(t, "", func(path string) string { return answers[path] }))
	if isHealthy, warnings := headerOf(t, text); isHealthy || !strings.Contains(warnings, "n1 was removed.") {
		t.Errorf("the page does not say that a node was removed:\n%s", text)
	}
}

// The top of the page reports a flood from many addresses of one network, with a button that blocks
// the network. It also reports an unreachable node, with the cause.
func TestDashboardNamesFloodsAndSilentNodes(t *testing.T) {
	t.Parallel()
	now := time.Now().UTC()
	var minutes []string
	for i := range 30 {
		asked := 600
		if i > 27 {
			asked = 60000
		}
		minutes = append(minutes, fmt.Sprintf(`{"from":%q,"entries":[{"rule":"all","allowed":%d,"denied":0}]}`, now.Add(time.Duration(i-30)*time.Minute).Format(time.RFC3339), asked))
	}
	var blocked atomic.Bool
	answers := map[string]string{
		"/v1/steering": `{"records":[]}`, "/v1/blocks": `{"record":{},"missed":[]}`,
		"/v1/members": `{"ring":"52065a2e","members":[{"name":"n0","state":"alive","serving":true,"self":true},{"name":"n1","state":"dead","silent_since_ms":1700000000000,"why":"Cannot connect to 10.0.0.3:7071."}]}`,
		"/v1/top": strings.Replace(topWith(`{"key":"ip=203.0.113.31","rule":"all","allowed":3000,"denied":0}`), "{", `{"networks":[{"network":"203.0.113.0/24","addresses":20,"allowed":60000,"denied":0},
			{"network":"198.51.100.0/24","addresses":9,"allowed":300,"denied":0}],`, 1),
		"/v1/usage": fmt.Sprintf(`{"to":%q,"periods":[%s]}`, now.Format(time.RFC3339), strings.Join(minutes, ",")),
	}
	text := chromium(t)(dashboardOver(t, useDashboard+`
		const button = () => document.querySelector("#trouble [data-block]");
		while (!button()) await wait(100);
		const said = [document.querySelector("#trouble").innerText], pressed = button();
		pressed.focus(); pressed.click(); said.push(button().innerText); // at once
		while (!document.querySelector("#confirm").open) await wait(100);
		document.querySelector("#confirm-yes").click();
		while (button().innerText === said[1]) await wait(100);
		said.push(button().innerText, document.activeElement === pressed ? "the focus stays" : "");
		report(said.join(" ").replace(/\s+/g, " "));
	})`, func(path string) string {
		if path == "/v1/blocks" {
			blocked.Store(true)
		}
		return answers[path]
	}))
	for _, want := range []string{"20 addresses in 203.0.113.0/24 are sending 1,000 requests per second.", "Block 203.0.113.0/24 for an hour", "n1 has been unreachable since 14 Nov 2023 ", "Cannot connect to 10.0.0.3:7071.",
		"Blocking 203.0.113.0/24… 203.0.113.0/24 is blocked. the focus stays"} {
		if !strings.Contains(text, want) {
			t.Errorf("the page does not say %q", want)
		}
	}
	if !blocked.Load() || strings.Contains(text, "198.51.100.0/24 are sending") {
		t.Errorf("the button has blocked the network: %v, want true, and no flood from 198.51.100.0/24\n%s", blocked.Load(), text)
	}
}

// The page is redrawn every two seconds. Focus and selection are kept, and rows do not move while
// the list is in use.
func TestDashboardKeepsFocusAndOrder(t *testing.T) {
	t.Parallel()
	var asked atomic.Int64
	answer := func(path string) string {
		n := asked.Add(1)
		return map[string]string{
			"/v1/steering": `{"records":[]}`, "/v1/members": calmMembers,
			"/v1/top": topWith(`{"key":"user=1","rule":"search","allowed":600,"denied":300}`, fmt.Sprintf(`{"key":"user=2","rule":"search","allowed":600,"denied":%d}`, n*60)),
		}[path]
	}
	text := chromium(t)(dashboardOver(t, useDashboard+`
		const key = document.querySelector("#top button[title='user=1']"), place = rows().findIndex(r => r.startsWith("user=1"));
		key.focus(); getSelection().selectAllChildren(key);
		await wait(7000);
		report([document.activeElement.title, getSelection().toString(), rows().findIndex(r => r.startsWith("user=1")) === place].join());
	})`, answer))
	if want := `data-report="user=1,user=1,true"`; !strings.Contains(text, want) {
		t.Errorf("after three redraws, the page does not have %s:\n%s", want, text)
	}
}

// On a phone, the list of keys shows the denied requests of each key without scrolling.
func TestDashboardOnAPhone(t *testing.T) {
	t.Parallel()
	answers := map[string]string{
		// The browser's window is wider than a phone.
		"/phone":       `<!doctype html><body><iframe src="/" width="390" height="844" style="border: 0"></iframe>`,
		"/v1/steering": `{"records":[]}`, "/v1/members": calmMembers,
		"/v1/top": topWith(`{"key":"customer=a-long-name-of-somebody,ip=203.0.113.255","policy":"shop","rule":"search-by-name-and-place","allowed":600000,"denied":600000,"limit":10000,"remaining":0}`),
	}
	text := chromium(t)(dashboardOver(t, useDashboard+`
		const denied = [...document.querySelectorAll("#top th")].find(h => h.textContent === "Denied/s");
		report([innerWidth, document.documentElement.scrollWidth > innerWidth, denied.getBoundingClientRect().right < innerWidth].join());
	})`, func(path string) string { return answers[path] }) + "/phone")
	if want := `data-report="390,false,true"`; !strings.Contains(text, want) {
		t.Errorf("the page does not have %s:\n%s", want, text)
	}
}

// A full bar means that the whole limit remains, a blocked key is labelled, a shadow rule shows
// whom it would deny, and the list agrees with a key's panel.
func TestDashboardSaysWhatIsLeft(t *testing.T) {
	t.Parallel()
	answers := map[string]string{
		"/v1/steering": `{"records":[]}`, "/v1/members": calmMembers,
		"/v1/top": topWith(`{"key":"user=1","policy":"shop","rule":"search","allowed":30,"denied":0,"limit":20,"remaining":1}`,
			`{"key":"user=2","policy":"shop","rule":"search","allowed":20,"denied":0,"limit":20,"remaining":15}`,
			`{"key":"user=3","policy":"shop","rule":"search","allowed":0,"denied":10,"limit":500,"remaining":0,"blocked":true}`,
			`{"key":"user=4","policy":"shop","rule":"new","allowed":30,"denied":0,"remaining":0,"would_deny":12}`),
		"/v1/explain": `{"key":"user=1","holder":"n0","limits":[{"policy":"shop","rule":"search","limit":"20/1m","allowed":true,"spent":10,"remaining":10}]}`,
	}
	text := chromium(t)(dashboardOver(t, useDashboard+`
		await wait(3000);
		report(rows().join("; ") + "; " + document.querySelectorAll("#top .bar i")[1].style.width);
	})`, func(path string) string { return answers[path] }) + "#user=1")
	if want := `data-report="user=3 shop/search 0.2 0.2 blocked; user=4 shop/new 0.0 0.5 shadow: would deny 0.2/s; user=1 shop/search 0.0 0.5 10 of 20; user=2 shop/search 0.0 0.3 15 of 20; 75%"`; !strings.Contains(text, want) {
		t.Errorf("the page does not have %s:\n%s", want, text)
	}
}

// chromium returns a function that loads a page in a real browser, and returns the DOM after its
// scripts have run.
func chromium(t *testing.T) (show func(url string) string) {
	browser := prereq.Program(t, "chromium")
	return func(url string) string {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute) // a busy machine is slow to start it
		defer cancel()
		page, err := kit.Chromium(ctx, t, "--virtual-time-budget=10000", "--dump-dom", url).Output()
		if err != nil {
			t.Fatalf("%s: %v", browser, err)
		}
		return string(page)
	}
}
