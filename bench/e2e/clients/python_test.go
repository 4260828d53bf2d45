//go:build e2e

package clients

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/docs/manual"
)

// pythonStubs defines what the examples call but do not show.
const pythonStubs = `from types import SimpleNamespace
ask = lambda question: SimpleNamespace(tokens=812)
export = lambda: None
`

func TestPythonPackage(t *testing.T) {
	t.Parallel()
	parent := newRepository(t)
	fromCheckout := installPython(t, "cd "+parent+" && "+examples(t, pythonGuide, "sh", "# Python"))
	line := regexp.MustCompile("`(pip install \"git[^`]+)`").FindStringSubmatch(manual.Page(t, pythonGuide))
	if line == nil {
		t.Fatal("the page does not say how to install from git")
	}
	fromGit := installPython(t, strings.Replace(line[1], "URL", "file://"+parent+"/stint", 1))

	using := func(t *testing.T, venv string) *project {
		p := newProject(t)
		p.env = append(p.env, "PATH="+venv+"/bin:"+os.Getenv("PATH"))
		return p
	}
	in := func(t *testing.T, venv string) *project {
		t.Parallel()
		return using(t, venv)
	}
	expectInstalled := func(p *project) {
		runPythonExample(p)
		runPythonTests(p, "test_names")
		expectTypeHints(p)
	}
	t.Run("from git", func(t *testing.T) { expectInstalled(in(t, fromGit)) })
	t.Run("from a checkout", func(t *testing.T) { expectInstalled(in(t, fromCheckout)) })
	for name, command := range map[string]string{
		"editable": "pip install -e ./stint",
		// This builds an sdist, and then the wheel from that.
		"from a wheel": "pip install build; python3 -m build stint; pip install stint/dist/*.whl; rm -rf stint",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			expectInstalled(using(t, installPython(t, "cd "+newRepository(t)+"; "+command)))
		})
	}
	t.Run("tests", func(t *testing.T) {
		runPythonTests(in(t, fromGit), "test_client test_aio test_middleware test_frameworks test_limits test_outage test_httpx "+
			"test_connections test_url test_in_memory test_warnings test_closed_routes test_dns test_credentials test_limit_options "+
			"test_caching test_holders test_reads")
	})
	t.Run("licence", func(t *testing.T) {
		installed := in(t, fromGit).run(`python3 -c 'from importlib.metadata import files
print(next(f for f in files("stint-limiter") if f.name == "LICENSE").read_text(), end="")'`)
		if installed != manual.Page(t, "LICENSE") {
			t.Errorf("the package's licence starts with %.60q, want the project's LICENSE", installed)
		}
	})
	t.Run("asyncio", func(t *testing.T) {
		p := in(t, fromGit)
		p.write("example.py", pythonExample(t, "## asyncio"))
		if got, want := p.run("python3 -W error example.py"), "True 99\n"; got != want {
			t.Errorf("the example printed %q, want %q", got, want)
		}
		p.expectSpent("team:7", "100000/1m", 812)
	})
	for heading, server := range map[string]string{
		"ASGI middleware": "python3 -m uvicorn example:app --lifespan on",
		"WSGI middleware": "python3 -m flask --app example run",
	} {
		t.Run(heading, func(t *testing.T) {
			p := in(t, fromGit)
			p.write("example.py", pythonExample(t, "## "+heading))
			addr := kit.Loopback(kit.FreePorts(t, 1)[0])
			p.serve(addr, server+" --host 127.0.0.1 --port "+kit.PortOf(addr))
			p.expectMiddleware(addr)
		})
	}
}

func TestThePolicyOfThePythonGuideIsStrict(t *testing.T) {
	t.Parallel()
	policy := kit.TempFile(t, "api.yaml", examples(t, pythonGuide, "yaml", "## ASGI middleware"))
	kit.Expect(t, kit.ExitOK, "3 rules", "policy", "check", "--strict", policy)
}

func expectTypeHints(p *project) {
	p.t.Helper()
	p.write("mistake.py", "import stint\nstint.Client([]).allow('a', '1/1m', hits='2')\n")
	if out := p.run("! python3 -m mypy mistake.py"); !strings.Contains(out, `Argument "hits"`) {
		p.t.Errorf("mypy printed %q, want an error about hits", out)
	}
}

// installPython runs a pip command in a new virtual environment, and returns that environment.
// It then also sees the frameworks.
func installPython(t *testing.T, command string) string {
	t.Helper()
	packages := frameworks(t).SitePackages()
	p := &project{t: t, dir: t.TempDir()}
	p.run("python3 -m venv venv; . venv/bin/activate; " + command)
	p.run(`cd venv/lib/python3*/site-packages; echo "` + packages + `" >frameworks.pth`)
	return filepath.Join(p.dir, "venv")
}

func pythonExample(t *testing.T, headings ...string) string {
	t.Helper()
	return withTestTimeout(examples(t, pythonGuide, "python", headings...), "timeout=30")
}

func runPythonExample(p *project) {
	p.t.Helper()
	p.write("example.py", pythonStubs+pythonExample(p.t, "## The client", "## Jobs"))
	p.run("python3 -W error example.py")
	p.expectSpent("account:42", "1000/1h", 1)
	p.expectSpent("team:7", "100000/1m", 812)
}

// addCertificates gives the project's fake nodes the files for TLS.
func (p *project) addCertificates() (caFile, certFile, keyFile string) {
	p.t.Helper()
	ca := kit.NewCA(p.t, "ca")
	ca.DNSNames = []string{"*" + podDomain}
	cert, key, err := ca.Sign("node", time.Now().Add(time.Hour))
	if err != nil {
		p.t.Fatal(err)
	}
	p.env = append(p.env, "TLS_CA="+ca.CA(), "TLS_CERT="+cert, "TLS_KEY="+key)
	return ca.CA(), cert, key
}

func runPythonTests(p *project, modules string) {
	p.t.Helper()
	p.addCertificates()
	p.copyFiles("transport/python/tests", "transport/client/testdata/*.json")
	out := p.run("python3 -m unittest " + modules + " 2>&1")
	p.t.Log(regexp.MustCompile(`Ran \d+ tests`).FindString(out))
}
