// Package apps runs one small API in Flask, Django, FastAPI, Express, Fastify and Hono, with or
// without Stint's middleware. The frameworks are the newest that the machine supports, and the
// packages are those of the checkout.
//
// The query of a request says what the API does:
//
//	status=401    responds with that status
//	cost=7        sets X-Cost
//	to=/path      sets Location to that path with the same query
//	part=TEXT     the body; with several, it is streamed
//	repeat=100    repeats the first part
//	until=FILE    sends the last part when that file exists
//	slow=1        waits for that file before it responds
//	fail=1        raises an error in place of the response
//	drop=1        raises an error in place of the last part
//	mark=FILE     creates that file when the request has arrived
//
// X-Received has the CRC-32 of the request's body, and X-Seen its Accept-Encoding and
// Stint-Would-Deny. /stats responds with the counts of the client.
package apps

import (
	"context"
	"embed"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/bench/try"
)

//go:embed source
var source embed.FS

// An App is the API in one framework. Its command runs in a directory of Install, and PORT stands for the port.
type App struct{ Name, Middleware, command string }

// The commands of the Python servers, without the application.
const (
	gunicorn = "venv/bin/python3 -m gunicorn --bind 127.0.0.1:PORT --threads 8 --no-control-socket "
	uvicorn  = "venv/bin/python3 -m uvicorn --port PORT --no-access-log --no-proxy-headers "
)

// The applications. Callers use a name as a user's ID, so none may start with another.
var (
	Flask   = App{"Flask", "WSGI", gunicorn + "flask_app:app"}
	Django  = App{"Django", "WSGI", gunicorn + "django_app:app"}
	FastAPI = App{"FastAPI", "ASGI", uvicorn + "fastapi_app:app"}
	Express = App{"Express", "Express", "node express_app.mjs PORT"}
	Fastify = App{"Fastify", "Fastify", "node fastify_app.mjs PORT"}
	Hono    = App{"Hono", "Hono", "node hono_app.mjs PORT"}

	ClassWSGI  = App{"ClassWSGI", "Django's class", gunicorn + "django_class_app:wsgi"}
	ClassASGI  = App{"ClassASGI", "Django's class", uvicorn + "--lifespan off django_class_app:asgi"}
	Dependency = App{"Dependency", "FastAPI's dependency", uvicorn + "fastapi_app:with_dependency"}

	All = []App{Flask, Django, ClassWSGI, ClassASGI, FastAPI, Dependency, Express, Fastify, Hono}
)

// Install writes the applications and the packages into a directory, and links the frameworks there.
func (f Frameworks) Install(ctx context.Context, dir string) (err error) {
	defer try.Return(&err)
	try.To(os.CopyFS(dir, try.Get(fs.Sub(source, "source"))))
	try.To(CopyPackages(dir, os.DirFS(try.Get(proc.ModuleRoot(ctx)))))
	try.To(os.Symlink(filepath.Join(f.dir, "venv"), filepath.Join(dir, "venv")))
	return f.LinkNodeModules(dir)
}

// Options configure the middleware. Without Nodes there is none.
type Options struct {
	Nodes   []string
	Timeout time.Duration
	// Only a Contest has a choice of limiters. Redis is the address for UsualOverRedis.
	Limiter Limiter
	Redis   string
}

// Start starts the application from a directory of Install, and returns its URL once it responds.
func (a App) Start(ctx context.Context, g *proc.Group, dir string, o Options) (url string, p *proc.Process, err error) {
	defer try.Return(&err)
	addr := try.Get(proc.FreeAddr())
	_, port, _ := net.SplitHostPort(addr)
	command := strings.Fields(strings.ReplaceAll(a.command, "PORT", port))
	env := []string{"NODES=" + strings.Join(o.Nodes, ","), fmt.Sprint("TIMEOUT=", o.Timeout.Seconds())}
	env = append(env, "LIMITER="+string(o.Limiter), "REDIS="+o.Redis)
	p = try.Get(g.Serve(ctx, proc.Spec{Name: a.Name + "-" + port, Path: command[0], Args: command[1:], Env: env, Dir: dir}, addr))
	loading, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	try.To(proc.Until(loading, func() error { // Gunicorn listens before it has loaded the application
		_, err := proc.Get(loading, "http://"+addr+"/stats")
		return err
	}))
	return "http://" + addr, p, nil
}
