//go:build e2e

package clients

import (
	"fmt"
	"maps"
	"net/http"
	"net/http/cookiejar"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/internal/prereq"
	"github.com/stint-limiter/stint/bench/proc"
)

// A loginApp is the manual's example within an application that logs a user in at /signin/ID.
type loginApp struct{ name, heading, before, after, server string }

const djangoBefore = `SECRET_KEY, ALLOWED_HOSTS, ROOT_URLCONF = "unused", ["*"], "urls"
INSTALLED_APPS = ["django.contrib.auth", "django.contrib.contenttypes", "django.contrib.sessions"]
DATABASES = {"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": "db.sqlite3"}}
MIDDLEWARE = ["django.contrib.sessions.middleware.SessionMiddleware", "django.contrib.auth.middleware.AuthenticationMiddleware"]
`

const djangoURLs = `from django.contrib.auth import login, models
from django.http import HttpResponse
from django.urls import path

def signin(request, id):
    login(request, models.User.objects.create(pk=id, username=id))
    return HttpResponse()

urlpatterns = [path("signin/<int:id>", signin), path("items", lambda request: HttpResponse())]
`

var loginApps = []loginApp{
	{"Django under WSGI", "### Django", djangoBefore, "",
		"gunicorn --no-control-socket --bind 127.0.0.1:PORT 'django.core.wsgi:get_wsgi_application()'"},
	{"Django under ASGI", "### Django", djangoBefore, "",
		"uvicorn --port PORT --lifespan off --factory django.core.asgi:get_asgi_application"},
	{"FastAPI", "### FastAPI", `from types import SimpleNamespace
from fastapi import Cookie, Response

def current_user(session: str = Cookie("")):
    return SimpleNamespace(id=session) if session else None
`, `
@app.get("/signin/{id}")
def signin(id: str, response: Response):
    response.set_cookie("session", id)
`, "uvicorn --port PORT example:app"},
	{"Flask", "### Flask", `import flask
app = flask.Flask(__name__)
app.secret_key = "unused"
app.get("/items", endpoint="items")(lambda: "")

@app.get("/signin/<id>")
def signin(id):
    flask.session["_user_id"] = id
    return ""
`, "", "gunicorn --no-control-socket --bind 127.0.0.1:PORT example:app"},
}

// Behind nginx, each user gets its plan, and a forged header changes nothing. That holds for the
// manual's policy, and for one that declares the user as a header.
func TestEachUserGetsItsPlan(t *testing.T) {
	t.Parallel()
	const heading = "## An application with a login"
	declared := strings.ReplaceAll(examples(t, pythonGuide, "yaml", heading), "/1m", "/1h") // no hit expires during the test
	for name, policy := range map[string]string{
		"declared": declared,
		"header":   strings.Replace(declared, "application: true", "header: X-User-Id", 1),
	} {
		for _, app := range loginApps {
			t.Run(name+"/"+app.name, func(t *testing.T) {
				t.Parallel()
				g, dir := installApps(t)
				kit.WriteFile(t, filepath.Join(dir, "shop.yaml"), policy)
				kit.WriteFile(t, filepath.Join(dir, "plans.csv"), examples(t, pythonGuide, "csv", heading))
				p := &project{t: t, dir: dir, node: kit.StartCluster(t, 1, "--policy", filepath.Join(dir, "shop.yaml")).Nodes[0]}
				expectPlans(t, startNginx(t, g, app.start(p)))
			})
		}
	}
}

func (a loginApp) start(p *project) (addr string) {
	p.env = []string{"PATH=" + p.dir + "/venv/bin:" + os.Getenv("PATH"), "DJANGO_SETTINGS_MODULE=example"}
	p.write("example.py", a.before+pythonExample(p.t, a.heading)+a.after)
	if a.before == djangoBefore {
		p.write("urls.py", djangoURLs)
		p.run("python3 -m django migrate")
	}
	addr = kit.Loopback(kit.FreePorts(p.t, 1)[0])
	p.serve(addr, "python3 -m "+strings.Replace(a.server, "PORT", kit.PortOf(addr), 1))
	return addr
}

// startNginx starts a proxy that passes on all headers of its clients.
func startNginx(t *testing.T, g *proc.Group, backend string) (url string) {
	t.Helper()
	addr, dir := kit.Loopback(kit.FreePorts(t, 1)[0]), t.TempDir()
	kit.WriteFile(t, filepath.Join(dir, "nginx.conf"), fmt.Sprintf(`daemon off; master_process off; pid nginx.pid; events {}
http {
  access_log off;
  client_body_temp_path .; proxy_temp_path .; fastcgi_temp_path .; uwsgi_temp_path .; scgi_temp_path .;
  server { listen %s; location / { proxy_pass http://%s; proxy_set_header X-Forwarded-For 203.0.113.9; } }
}
`, addr, backend))
	spec := proc.Spec{Name: "nginx", Path: prereq.Program(t, "nginx", "/usr/sbin/nginx"), Args: []string{"-e", "stderr", "-p", dir, "-c", "nginx.conf"}}
	if _, err := g.Serve(t.Context(), spec, addr); err != nil {
		t.Fatal(err)
	}
	return "http://" + addr
}

// expectPlans has a visitor, a paying user and a free user send 20 requests each. All of them name
// other users in a header. Signing in takes two of the five requests of their common address.
func expectPlans(t *testing.T, url string) {
	t.Helper()
	get := func(client *http.Client, path string, forged int) int {
		request, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, url+path, nil)
		request.Header.Set("X-User-Id", fmt.Sprint(forged))
		response, err := client.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		response.Body.Close()
		return response.StatusCode
	}
	browsers := make([]*http.Client, 3) // by the user's ID; the first is a visitor's
	for id := range browsers {
		jar, _ := cookiejar.New(nil)
		browsers[id] = &http.Client{Jar: jar}
		if id > 0 {
			get(browsers[id], fmt.Sprint("/signin/", id), 1)
		}
	}
	for id, allowed := range []int{3, 20, 5} {
		statuses := map[int]int{http.StatusOK: 0, http.StatusTooManyRequests: 0}
		for forged := range 20 {
			statuses[get(browsers[id], "/items", forged)]++
		}
		if want := map[int]int{http.StatusOK: allowed, http.StatusTooManyRequests: 20 - allowed}; !maps.Equal(statuses, want) {
			t.Errorf("user %d got the statuses %v, want %v", id, statuses, want)
		}
	}
}
