package server

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/node/internal/state/pushes"
)

// The ways in which a policy names a file.
const (
	jwtWithFile     = "jwt: { issuer: id, audience: api, secret_file: %q }\n"
	webhookWithFile = "notify: [{ url: \"https://hooks.example.com\", secret_file: %q }]\n"
	tableWithFile   = "tables: { partners: { url: \"http://127.0.0.1:1/ips.txt\", token_file: %q } }\n" +
		"attributes: { partner: { table: partners, by: ip } }\n"
)

func policyWithFile(format, path string) []byte {
	return fmt.Appendf(nil, "name: api\nkey: [ip]\nrules: { all: { limits: 1/1h } }\n"+format, path)
}

func TestAPushNamesOnlyOfferedFiles(t *testing.T) {
	t.Parallel()
	beside, elsewhere := t.TempDir(), t.TempDir()
	secret, hashKey := bytes.Repeat([]byte("s"), 32), bytes.Repeat([]byte("h"), 32)
	jwtSecret := bytes.Repeat([]byte("j"), 32)
	for path, text := range map[string][]byte{
		beside + "/api.yaml": policyWithFile(jwtWithFile, elsewhere+"/named"),
		beside + "/jwt":      jwtSecret, elsewhere + "/named": jwtSecret, elsewhere + "/jwt": jwtSecret,
		beside + "/secret": append(secret[:32:32], '\n'), beside + "/hash-key": hashKey,
	} {
		if err := os.WriteFile(path, text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	tokenFile(t, beside+"/tokens", "check")
	for link, target := range map[string]string{"to-jwt": elsewhere + "/jwt", "to-tokens": beside + "/tokens", "to-dir": elsewhere} {
		if err := os.Symlink(target, filepath.Join(beside, link)); err != nil {
			t.Fatal(err)
		}
	}
	s := start(t, Config{NoNetwork: true, Policies: []string{beside + "/api.yaml"}, Secret: secret, HashKey: hashKey, TokenFile: beside + "/tokens"})
	defer s.Close()
	try := func(format, path string) error {
		return s.policies.Try(&pushes.Preflight{Files: pushes.Files{{Name: "api.yaml", Text: policyWithFile(format, path)}}})
	}

	// Kubernetes mounts each file as a link.
	for _, path := range []string{"jwt", beside + "/jwt", beside + "/to-jwt", elsewhere + "/named"} {
		if err := try(jwtWithFile, path); err != nil {
			t.Errorf("a push that names %s: %v; want it accepted", path, err)
		}
	}
	for _, format := range []string{jwtWithFile, webhookWithFile, tableWithFile} {
		for _, relative := range []string{"secret", "tokens", "../" + filepath.Base(elsewhere) + "/jwt"} {
			if err := try(format, relative); err == nil || !strings.Contains(err.Error(), "not available to pushed policies") {
				t.Errorf("a push with %q: %v; want the file refused", fmt.Sprintf(format, relative), err)
			}
		}
		answers := map[string]bool{}
		for _, path := range []string{
			beside + "/missing", elsewhere + "/missing", elsewhere + "/jwt", beside + "/to-dir", beside + "/to-dir/jwt",
			elsewhere + "/../" + filepath.Base(beside) + "/jwt",
			beside + "/secret", beside + "/hash-key", beside + "/tokens", beside + "/to-tokens",
		} {
			err := try(format, path)
			if err == nil || !strings.Contains(err.Error(), "not available to pushed policies") {
				t.Errorf("a push with %q: %v; want the file refused", fmt.Sprintf(format, path), err)
				continue
			}
			answers[strings.Replace(err.Error(), path, "FILE", 1)] = true
		}
		if len(answers) != 1 {
			t.Errorf("the refusals differ: %v", answers)
		}
	}

	// An earlier release has accepted any file.
	storePush(t, s, pushes.Files{{Name: "api.yaml", Text: policyWithFile(jwtWithFile, elsewhere+"/jwt")}})
	if running := s.policies.Running(); running.Push != 1 {
		t.Errorf("after a stored push with a file elsewhere, the node runs %+v; want that push", running)
	}
}

// storePush stores a push without a preflight.
func storePush(t *testing.T, s *Server, files pushes.Files) {
	d := s.manager.Draft(t.Context())
	d.Push(pushes.Split(files)...)
	if _, err := s.manager.Push(d); err != nil {
		t.Fatal(err)
	}
}
