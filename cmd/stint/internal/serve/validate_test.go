package serve

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/stint-limiter/stint/transport/proxy"
)

// validate returns the output and the log of --validate. With --listen, the node is a proxy.
func validate(t *testing.T, args string) (string, error) {
	t.Helper()
	var f serveFlags
	var out strings.Builder
	p := proxy.Config{}
	fl := pflag.NewFlagSet("", pflag.ContinueOnError)
	f.register(fl)
	proxyFlags(fl, &p)
	if err := fl.Parse(strings.Fields(args)); err != nil {
		t.Fatal(err)
	}
	if fl.Changed("listen") {
		p.Backends, f.Proxy = []string{"http://127.0.0.1:3000"}, &p
	}
	f.Log = slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{Level: slog.LevelWarn}))
	err := f.validateConfig(&out)
	return out.String(), err
}

func TestValidateRefusesWhatAStartRefuses(t *testing.T) {
	const valid = ""
	for args, want := range map[string]string{
		"--join 192.0.2.1":                         "need a cluster secret",
		"--join 192.0.2.1 --secret-file none":      valid,
		"--join 192.0.2.1 --insecure":              valid,
		"--join 127.0.0.1:7172":                    valid,
		"--join 127.0.0.1:70000":                   "70000",
		"--join " + strings.Repeat("[::1]:1,", 65): "too many --join addresses",
		"--name a/b":                               "invalid node name",
		"--advertise 0.0.0.0":                      "a wildcard address",
		"--advertise 192.0.2.1:7072":               "without a port",
		"--advertise 2001:db8::1":                  valid,
		"--advertise n0.invalid":                   valid,
		"--listen :70000":                          "want a port up to 65535",
		"--listen :7070":                           "this is the node's",
		"--listen localhost:7072":                  "this is the node's",
		"--listen 127.0.0.2:7070":                  valid,
		"--listen :7074":                           valid,
		"--listen :7074 --grpc":                    "this is the node's",
	} {
		if _, err := validate(t, args); (err == nil) != (want == valid) || (err != nil && !strings.Contains(err.Error(), want)) {
			t.Errorf("%s: got the error %v, want %q", args, err, want)
		}
	}
}

func TestValidateSaysWhatUnsetFlagsMean(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	t.Setenv("XDG_STATE_HOME", dir)
	t.Setenv("STATE_DIRECTORY", "")
	for name, key := range map[string]string{"a": "key: [everyone]", "b": "attributes: { user: { application: true } }\nkey: [user]"} {
		if err := os.WriteFile(name+".yaml", []byte("name: "+name+"\n"+key+"\nrules: { all: { limits: 5/1m } }\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	const nothing = ""
	for args, want := range map[string]string{
		"":                                       nothing,
		"--data=":                                "keeps its state in " + filepath.Join(dir, "stint"),
		"--bind 0.0.0.0 --checks-bind 127.0.0.1": "only nodes on this host can join",
		"--bind 0.0.0.0 --secret-file none":      "only this host can send checks",
		"--checks-bind 0.0.0.0 --insecure":       nothing,
		"--admin-bind 0.0.0.0":                   "serves other hosts only /livez",
		"--admin-bind 0.0.0.0 --token-file none": nothing,
		"--admin-bind 0.0.0.0 --insecure":        nothing,
		"--listen :8080":                         "a stop waits up to 10 minutes",
		"--grpc":                                 "ext_proc",
		"--grpc --leave-timeout 20s":             nothing,
		"--failure-mode deny --on-full allow":    "minority side",
		"--failure-mode deny --on-split full":    "when memory is full",
		"--policy a.yaml,b.yaml":                 "reject requests that name none",

		"--policy a.yaml,b.yaml --default-policy a":                                    nothing,
		"--policy b.yaml --listen :8080 --leave-timeout 20s":                           "proxy cannot see an application's attributes",
		"--policy a.yaml,b.yaml --default-policy a --listen :8080 --leave-timeout 20s": nothing,

		"--policy a.yaml --default-policy aa --listen :8080 --leave-timeout 20s": "names aa, which limits nothing unless it is pushed",
		"--policy a.yaml,b.yaml --default-policy a,c":                            "files are: a, b",
		"--default-policy later":                                                 "files are: none",
	} {
		out, err := validate(t, "--data off "+args)
		extra := strings.Replace(out, "the settings and policies are valid\n", "", 1)
		if err != nil || !strings.Contains(extra, want) || strings.Count(extra, "\n") != min(len(want), 1) {
			t.Errorf("%s: got %q and the error %v, want only %q", args, out, err, want)
		}
	}
	if _, err := os.Stat(filepath.Join(dir, "stint")); err == nil {
		t.Error("--validate has created the state directory")
	}
}
