//go:build e2e

package clients

import (
	"reflect"
	"regexp"
	"slices"
	"testing"

	"github.com/stint-limiter/stint/docs/manual"
	"github.com/stint-limiter/stint/transport/client"
	"github.com/stint-limiter/stint/transport/middleware"
	"github.com/stint-limiter/stint/transport/pace"
)

// optionsByLanguage returns the names of the options that the checkout's packages take.
func optionsByLanguage(t *testing.T) map[string][]string {
	options := map[string][]string{
		"python": slices.Concat(
			parameters(t, "python/stint/_core/client.py", `class Client:.*?addresses: str(.*?)\) ->`, `(\w+): `),
			parameters(t, "python/stint/_options.py", `class LimitOptions(.*?)\n_OF_LIMITS`, `\n    (\w+): `),
			parameters(t, "python/stint/httpx.py", `\*limits: (.*?)\*\*more`, `(\w+): `),
		),
		"js": slices.Concat(
			parameters(t, "javascript/core/client.cjs", `constructor\(addresses, (\{.*?)\}`, `[{,] (\w+)`),
			parameters(t, "javascript/middleware.d.cts", `type Options<R, D> = (.*)`, `(\w+)\?: `),
			parameters(t, "javascript/pace.cjs", `function pacedFetch\(.*?(\{.*?)\}`, `[{,] (\w+)`),
		),
	}
	options["go"] = slices.Concat(
		fieldsOf[client.Config](), fieldsOf[middleware.Config](), fieldsOf[middleware.LimitConfig](), fieldsOf[pace.Transport](),
	)
	return options
}

const clientsReference = "docs/reference/clients.md"

func TestReferenceHasEveryOption(t *testing.T) {
	t.Parallel()
	page := manual.Page(t, clientsReference)
	for language, names := range optionsByLanguage(t) {
		for _, name := range names {
			if !regexp.MustCompile("[|,] `" + name + "`( \\||,)").MatchString(page) {
				t.Errorf("the reference has no row for the %s option %s", language, name)
			}
		}
	}
}

// fieldsOf returns the options in a struct.
func fieldsOf[T any]() (names []string) {
	for _, field := range reflect.VisibleFields(reflect.TypeFor[T]()) {
		// Refused and Defaults are only for Stint's own packages. The text describes URL and Addrs.
		if field.IsExported() && !slices.Contains([]string{"Refused", "Defaults", "URL", "Addrs"}, field.Name) {
			names = append(names, field.Name)
		}
	}
	return names
}

// parameters returns the names in a signature of a file under transport. Each pattern has one group.
func parameters(t *testing.T, file, signature, name string) []string {
	t.Helper()
	var names []string
	if found := regexp.MustCompile("(?s)" + signature).FindStringSubmatch(manual.Page(t, "transport/"+file)); found != nil {
		for _, m := range regexp.MustCompile(name).FindAllStringSubmatch(found[1], -1) {
			names = append(names, m[1])
		}
	}
	if len(names) == 0 {
		t.Fatalf("%s has no parameters in a signature like %s", file, signature)
	}
	return names
}
