//go:build e2e

package deploy

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/internal/prereq"
	"github.com/stint-limiter/stint/docs/manual"
)

// The packages contain the program, the unit, the licences, a man page for each command, and shell
// completions. An upgrade keeps the settings.
func TestPackages(t *testing.T) { // not parallel, because it compiles
	for arch, machine := range map[string]string{"amd64": "x86_64", "arm64": "aarch64"} {
		base := buildPackages(t, kit.TempFile(t, "stint", "the program"), arch)
		out := filepath.Dir(base)
		kit.Output(t, "tar", "-C", out, "-xf", base+".tar.gz")
		for shell, does := range map[string]string{"bash": "-F __start_stint stint", "zsh": "compdef _stint", "fish": "complete -c stint"} {
			completions := base + "/completions/stint." + shell
			if text, err := os.ReadFile(completions); err != nil || !strings.Contains(string(text), does) {
				t.Errorf("read %s: error %v, want a file with %q", completions, err, does)
			}
			if _, err := exec.LookPath(shell); err == nil {
				kit.Output(t, shell, "-n", completions)
			}
		}
		files := []string{"/usr/bin/stint", "/usr/share/man/man1/stint.1.gz", "/usr/lib/systemd/system/stint.service", "/usr/share/bash-completion/completions/stint", "/usr/share/fish/vendor_completions.d/stint.fish"}
		for _, command := range kit.Subcommands(t, kit.Binary) {
			files = append(files, "/usr/share/man/man1/stint-"+strings.Join(command, "-")+".1.gz")
		}
		const settings = "/etc/stint/policy.yaml\n/etc/stint/stint.yaml\n"
		if _, err := exec.LookPath("dpkg-deb"); err == nil {
			deb := base + ".deb"
			checkListed(t, kit.Output(t, "dpkg-deb", "-c", deb), append(files, "/usr/share/doc/stint/copyright", "/usr/share/zsh/vendor-completions/_stint")...)
			checkListed(t, kit.Output(t, "dpkg-deb", "-f", deb, "Version", "Architecture"), "Version: 1.2.0~rc1", "Architecture: "+arch)
			checkListed(t, kit.Output(t, "dpkg-deb", "-I", deb, "conffiles"), settings)
		}
		if _, err := exec.LookPath("rpm"); err == nil {
			rpm := base + ".rpm"
			checkListed(t, kit.Output(t, "rpm", "-qlp", rpm), append(files, "/usr/share/licenses/stint/LICENSES", "/usr/share/zsh/site-functions/_stint")...)
			checkListed(t, kit.Output(t, "rpm", "-qp", "--queryformat", `%{VERSION} %{ARCH}\n`, rpm), "1.2.0~rc1 "+machine)
			checkListed(t, kit.Output(t, "rpm", "-qp", "--configfiles", rpm), settings)
		}
	}
}

// buildPackages packages a program, and returns the path of the packages without their extensions.
func buildPackages(t *testing.T, program, arch string) string {
	t.Helper()
	out := t.TempDir()
	script := filepath.Join(manual.Root(t), ".ci", "packages", "build")
	build := exec.Command(script, program, kit.TempFile(t, "LICENSES", "the licences"), out)
	build.Env = append(os.Environ(), "GOOS=linux", "GOARCH="+arch, "VERSION=v1.2.0-rc1")
	text, err := build.CombinedOutput()
	if strings.Contains(string(text), "dial tcp") || strings.Contains(string(text), "module lookup disabled") {
		prereq.Missing(t, "the tool that makes packages cannot be had: %s", text)
	} else if err != nil {
		t.Fatalf("build the packages: %v: %s", err, text)
	}
	return filepath.Join(out, "stint-linux-"+arch)
}

// checkListed reports each text that no line of the list ends with.
func checkListed(t *testing.T, list string, ends ...string) {
	t.Helper()
	for _, end := range ends {
		if !strings.Contains(list, strings.TrimSuffix(end, "\n")+"\n") {
			t.Errorf("no %s in %s", end, list)
		}
	}
}
