package proc

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// FindGateway returns the path of "envoy" or "traefik". It prefers the program that .ci/gateways
// has installed, whose version the manual names, to one in PATH.
func FindGateway(name string) (string, error) {
	cache := cmp.Or(os.Getenv("XDG_CACHE_HOME"), filepath.Join(os.Getenv("HOME"), ".cache"))
	dir := filepath.Join(cache, "stint", "gateways", "bin")
	for _, candidate := range []string{filepath.Join(dir, name), name} {
		if path, err := exec.LookPath(candidate); err == nil {
			return path, nil
		}
	}
	return "", fmt.Errorf("%s is neither in %s nor in PATH; run .ci/gateways to install it", name, dir)
}
