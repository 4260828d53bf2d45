package policy_test

import (
	"io/fs"
	"os"
	"regexp"
	"slices"
	"testing"

	"github.com/stint-limiter/stint/docs/manual"
)

// Whoever copies such an example lets every client on a private network choose its address.
func TestNoExampleTrustsAllPrivateAddresses(t *testing.T) {
	trustsPrivate := regexp.MustCompile(`trusted_proxies: *(\[[^\]]*)?\bprivate\b.*`)
	namesTheOldSample := []string{"docs/deploy/chart/templates/_validate.tpl", "docs/guides/upgrading.md"}
	root := os.DirFS(manual.Root(t))
	for _, top := range []string{"README.md", "docs", "transport/policy/examples", "transport/policy/envoyimport/write.go"} {
		err := fs.WalkDir(root, top, func(path string, entry fs.DirEntry, err error) error {
			if err != nil || !entry.Type().IsRegular() || slices.Contains(namesTheOldSample, path) {
				return err
			}
			text, err := fs.ReadFile(root, path)
			if found := trustsPrivate.Find(text); found != nil {
				t.Errorf("%s has %q; want the address of one proxy, such as 127.0.0.1", path, found)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}
