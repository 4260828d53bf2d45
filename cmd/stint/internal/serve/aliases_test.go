package serve

import (
	"os"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/stint-limiter/stint/cmd/stint/internal/cli"
)

// sources are the three ways to give a node its settings.
type sources struct{ flags, env, file string }

// resolve reads settings as `stint serve` does.
func resolve(t *testing.T, from sources) (*serveFlags, error) {
	t.Helper()
	t.Chdir(t.TempDir())
	if err := os.WriteFile("stint.yaml", []byte(from.file), 0o600); err != nil {
		t.Fatal(err)
	}
	for variable := range strings.FieldsSeq(from.env) {
		name, value, _ := strings.Cut(variable, "=")
		t.Setenv(name, value)
	}
	var f serveFlags
	cmd := &cobra.Command{Use: "serve"}
	cmd.Flags().String("config", "", "")
	f.register(cmd.Flags())
	if err := cmd.ParseFlags(strings.Fields("--config stint.yaml " + from.flags)); err != nil {
		t.Fatal(err)
	}
	if err := cli.ApplySettings(cmd); err != nil {
		t.Fatal(err)
	}
	return &f, f.resolveAliases(cmd.Flags())
}

func TestReplicas(t *testing.T) {
	for name, c := range map[string]struct {
		from sources
		want int
	}{
		"default":      {sources{}, 1},
		"flag":         {sources{flags: "--replicas 0"}, 0},
		"variable":     {sources{env: "STINT_REPLICAS=2"}, 2},
		"file":         {sources{file: "replicas: 0"}, 0},
		"copies flag":  {sources{flags: "--copies 2"}, 2},
		"copies env":   {sources{env: "STINT_COPIES=2"}, 2},
		"copies file":  {sources{file: "copies: 2"}, 2},
		"backups flag": {sources{flags: "--backups=false"}, 0},
		"backups env":  {sources{env: "STINT_BACKUPS=false"}, 0},
		"backups file": {sources{file: "backups: false"}, 0},

		"backups off wins over copies, as released":        {sources{flags: "--backups=false --copies 2"}, 0},
		"backups off wins over higher copies, as released": {sources{flags: "--copies 2", file: "backups: false"}, 0},
		"backups on keeps lower copies, as released":       {sources{flags: "--backups", file: "copies: 2"}, 2},

		"new flag over old variable":      {sources{flags: "--replicas 1", env: "STINT_COPIES=2"}, 1},
		"new flag over old file":          {sources{flags: "--replicas 2", file: "backups: false"}, 2},
		"new variable over old file":      {sources{env: "STINT_REPLICAS=0", file: "copies: 2"}, 0},
		"old flag over new variable":      {sources{flags: "--backups=false", env: "STINT_REPLICAS=2"}, 0},
		"old variable over new file":      {sources{env: "STINT_COPIES=2", file: "replicas: 0"}, 2},
		"backups on over no replicas":     {sources{flags: "--backups", file: "replicas: 0"}, 1},
		"backups on keeps lower replicas": {sources{flags: "--backups", file: "replicas: 2"}, 2},
		"new between two old":             {sources{flags: "--copies 2", env: "STINT_REPLICAS=1", file: "backups: false"}, 2},
		"names that agree":                {sources{flags: "--replicas 2 --copies 2 --backups"}, 2},
		"overridden contradiction":        {sources{flags: "--replicas 2", file: "replicas: 1\nbackups: false"}, 2},
	} {
		t.Run(name, func(t *testing.T) {
			f, err := resolve(t, c.from)
			if err != nil {
				t.Fatalf("%+v: %v", c.from, err)
			}
			got := f.Copies
			if f.NoBackups {
				got = 0
			}
			if got != c.want {
				t.Errorf("%+v gives NoBackups=%v and Copies=%d, want %d replicas", c.from, f.NoBackups, f.Copies, c.want)
			}
		})
	}
}

func TestMaxCounters(t *testing.T) {
	for name, c := range map[string]struct {
		from sources
		want int
	}{
		"default":                    {sources{}, 0},
		"flag":                       {sources{flags: "--max-counters 5"}, 5},
		"variable":                   {sources{env: "STINT_MAX_COUNTERS=5"}, 5},
		"file":                       {sources{file: "max-counters: 5"}, 5},
		"old flag":                   {sources{flags: "--max-lines 5"}, 5},
		"old variable":               {sources{env: "STINT_MAX_LINES=5"}, 5},
		"old file":                   {sources{file: "max-lines: 5"}, 5},
		"new flag over old variable": {sources{flags: "--max-counters 0", env: "STINT_MAX_LINES=7"}, 0},
		"new variable over old file": {sources{env: "STINT_MAX_COUNTERS=5", file: "max-lines: 7"}, 5},
		"old flag over new variable": {sources{flags: "--max-lines 5", env: "STINT_MAX_COUNTERS=7"}, 5},
		"old variable over new file": {sources{env: "STINT_MAX_LINES=5", file: "max-counters: 7"}, 5},
		"names that agree":           {sources{file: "max-counters: 5\nmax-lines: 5"}, 5},
	} {
		t.Run(name, func(t *testing.T) {
			f, err := resolve(t, c.from)
			if err != nil || f.MaxLines != c.want {
				t.Errorf("%+v gives MaxLines=%d and error %v, want %d", c.from, f.MaxLines, err, c.want)
			}
		})
	}
}

// An error names each setting as the operator wrote it, and where.
func TestAliasErrors(t *testing.T) {
	for want, from := range map[string]sources{
		"--replicas=1 conflicts with --copies=2":                                {flags: "--replicas 1 --copies 2"},
		"--replicas=0 conflicts with --backups=true":                            {flags: "--replicas 0 --backups"},
		"STINT_REPLICAS=2 conflicts with STINT_BACKUPS=false":                   {env: "STINT_REPLICAS=2 STINT_BACKUPS=false"},
		"stint.yaml:1: replicas: 0 conflicts with stint.yaml:2: copies: 1":      {file: "replicas: 0\ncopies: 1"},
		"--max-counters=5 conflicts with --max-lines=7":                         {flags: "--max-counters 5 --max-lines 7"},
		"STINT_MAX_COUNTERS=5 conflicts with STINT_MAX_LINES=7":                 {env: "STINT_MAX_COUNTERS=5 STINT_MAX_LINES=7"},
		"stint.yaml:2: max-counters: 5 conflicts with stint.yaml:1: max-lines:": {file: "max-lines: 7\nmax-counters: 5"},
		"--replicas=3: want 0, 1 or 2":                                          {flags: "--replicas 3"},
		"STINT_REPLICAS=-1: want 0, 1 or 2":                                     {env: "STINT_REPLICAS=-1"},
		"--copies=0: want 1 or 2":                                               {flags: "--copies 0"},
		"stint.yaml:1: copies: 3: want 1 or 2":                                  {file: "copies: 3"},
		"--max-counters=-1: want at least 1":                                    {flags: "--max-counters -1"},
		"--max-lines=-1: want at least 1":                                       {flags: "--max-lines -1"},
	} {
		t.Run(want, func(t *testing.T) {
			if _, err := resolve(t, from); err == nil || !strings.HasPrefix(err.Error(), want) {
				t.Errorf("%+v gives the error %v, want one that starts with %q", from, err, want)
			}
		})
	}
}
