package policycmd

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestCommandsAboutOneCallerOfALargeTable(t *testing.T) {
	rows := "user,org\nann,acme\nbob,acme\nbob,other\n# " + strings.Repeat("x", 1<<20) + "\n"
	for _, origin := range []string{"users.csv", `{ url: "https://example.com/users", local_copy: users.csv }`} {
		dir := t.TempDir()
		path := filepath.Join(dir, "api.yaml")
		os.WriteFile(filepath.Join(dir, "users.csv"), []byte(rows), 0o600)
		os.WriteFile(path, []byte("name: api\ntables: { users: "+origin+" }\n"+
			"attributes: { user: { header: X-User }, org: { table: users, by: user, column: org } }\n"+
			"rules: { all: { key: [org], limits: 1/1h } }\n"), 0o600)
		for _, command := range []string{"key", "explain"} {
			run := func(user string) (string, error) {
				var output strings.Builder
				cmd := Command()
				cmd.SilenceUsage, cmd.SilenceErrors = true, true
				cmd.SetOut(&output)
				cmd.SetArgs([]string{command, path, "/", "-H", "X-User: " + user})
				err := cmd.Execute()
				return output.String(), err
			}
			if got, err := run("ann"); err != nil || !strings.Contains(got, "org=acme") {
				t.Errorf("policy %s for ann in %s = %q, %v; want org=acme", command, origin, got, err)
			}
			if got, err := run("bob"); err == nil || got != "" {
				t.Errorf("policy %s for bob in %s = %q, %v; want only an error, because he has two rows", command, origin, got, err)
			}
		}
	}
}
