package apps

import (
	"context"
	"os"
	"path/filepath"

	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/bench/try"
)

// A Limiter is what limits the application of a Contest. Each allows every X-User-Id a million
// requests an hour, and all but UsualByDefault set the X-RateLimit headers.
type Limiter string

const (
	NoLimiter      Limiter = ""
	UsualOverRedis Limiter = "redis"
	// UsualByDefault is UsualOverRedis with its default settings, if those set no headers.
	UsualByDefault Limiter = "defaults"
	UsualOverStint Limiter = "store"
	LimitsInCode   Limiter = "code"
	Policy         Limiter = "policy"
)

// SetsHeaders reports whether a response has the X-RateLimit headers.
func (l Limiter) SetsHeaders() bool { return l != NoLimiter && l != UsualByDefault }

// A Contest is an application with a choice of limiters. /plain does nothing, and /stats has its
// CPU time. Its Middleware names the framework's usual limiter.
type Contest struct {
	App
	// HasStore reports whether Stint can be the store of the usual limiter.
	HasStore bool
	// OmitsHeaders reports whether the usual limiter sets no headers by default.
	OmitsHeaders bool
	// WarmUp is how many requests it takes to reach its lasting speed.
	WarmUp int
}

// Go needs BuildGo, and a policy in the file api.yaml.
var Go = App{"Go", "httprate", "./golimiters PORT"}

const (
	warmUp    = 2000   // by then, the client knows the holders of all users
	jitWarmUp = 15_000 // by then, Node.js has also compiled the path of a request
)

var Contests = []Contest{
	{App: App{"Express", "express-rate-limit", "node express_limiters.mjs PORT"}, HasStore: true, WarmUp: jitWarmUp},
	{App: App{"Fastify", "@fastify/rate-limit", "node fastify_limiters.mjs PORT"}, WarmUp: jitWarmUp},
	{App: App{"FastAPI", "slowapi", uvicorn + "fastapi_limiters:app"}, HasStore: true, OmitsHeaders: true, WarmUp: warmUp},
	{App: App{"Flask", "Flask-Limiter", gunicorn + "flask_limiters:app"}, HasStore: true, OmitsHeaders: true, WarmUp: warmUp},
	{App: Go, WarmUp: warmUp},
}

// BuildGo builds the Go application into a directory of Install.
func BuildGo(ctx context.Context, dir string) error {
	_, err := proc.Go(ctx, "", nil, "build", "-o", filepath.Join(dir, "golimiters"), proc.Module+"/bench/apps/golimiters")
	return err
}

// BuildReleasedGo builds the Go application with the middleware of a commit. Its only Limiter is Policy.
func BuildReleasedGo(ctx context.Context, commit, dir string) (app App, err error) {
	defer try.Return(&err)
	clone := filepath.Join(dir, "released")
	defer os.RemoveAll(clone)
	try.To(proc.Clone(ctx, commit, clone))
	main := filepath.Join(try.Get(proc.ModuleRoot(ctx)), "bench", "apps", "golimiters", "main.go")
	try.Get(proc.Go(ctx, clone, proc.NoWorkspace, "build", "-o", filepath.Join(dir, "golimiters-released"), main))
	return App{Name: "Go", command: "./golimiters-released PORT"}, nil
}
