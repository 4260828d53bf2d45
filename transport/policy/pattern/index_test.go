package pattern

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

func oneOf(random *rand.Rand, all ...string) string { return all[random.IntN(len(all))] }

func randomIndexedPattern(random *rand.Rand) string {
	text := oneOf(random, "", "", "", "api.example.com", "*.example.com", "k.example.com")
	segments := random.IntN(4)
	for i := range segments {
		wild := fmt.Sprintf("{w%d}", i)
		text += "/" + oneOf(random, "api", "Login", "kiss", "caf%C3%A9", "a.b", "%FF", wild, wild+".php", "v"+wild)
	}
	if segments == 0 {
		return text + oneOf(random, "/", "/{$}", "/{rest...}")
	}
	return text + oneOf(random, "", "", "/", "/{$}", "/{rest...}")
}

func randomIndexedPath(random *rand.Rand) (path string) {
	const kissWithKelvinAndLongS = "\u212Ai\u017Fs"
	for range random.IntN(5) {
		path += "/" + oneOf(random, "api", "API", "login", "Login", "kiss", kissWithKelvinAndLongS, "CAF%C3%89", "a.b", "a", "%FE", "v1", "x.php")
	}
	return path + oneOf(random, "", "", "/", ".json", ".tar.gz", ".js", ".")
}

func TestIndexFindsEveryPatternThatMatches(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var index Index
	patterns := make([]Pattern, 400)
	for id := range patterns {
		patterns[id] = mustPattern(t, randomIndexedPattern(random))
		index.Add(id, patterns[id])
	}
	matched := 0
	for range 4000 {
		path, target := randomIndexedPath(random), Target{Method: oneOf(random, "GET", "POST")}
		target.Parse(path, oneOf(random, "", "API.example.com.:443", "\u212A.example.com", "other.example.org"), Standard)
		if random.IntN(4) == 0 {
			target.ParseAlias("/api"+path, Standard)
		}
		found := index.Find(nil, []Target{target})
		for id, p := range patterns {
			for _, ignoreCase := range []yamlfile.Switch{yamlfile.Unset, yamlfile.On, yamlfile.Off} {
				if p.MatchURL(&target, ignoreCase) == Unmatched {
					continue
				}
				matched++
				if !slices.Contains(found, id) {
					t.Fatalf("%s matches %s %s%s, but Find left it out", p.Text, target.Method, target.Host, path)
				}
			}
		}
	}
	if matched == 0 {
		t.Fatal("no pattern matched any request")
	}
}

func TestIndexLeavesOutOtherRoutes(t *testing.T) {
	var index Index
	for id, texts := range [][]string{
		0: {"/api/users"},
		1: {"/api/users/{id}"},
		2: {"/api/orders/{id}", "/api/orders/7"},
		3: {"/api/"},
		4: {},
		5: {"shop.example.com/api/users"},
	} {
		var patterns []Pattern
		for _, text := range texts {
			patterns = append(patterns, mustPattern(t, text))
		}
		index.Add(id, patterns...)
	}
	for _, c := range []struct {
		host  string
		paths []string
		want  []int
	}{
		{"", []string{"/api/users"}, []int{0, 3, 4}},
		{"", []string{"/api/users.json"}, []int{0, 3, 4}},
		{"", []string{"/api.json/users"}, []int{4}},
		{"", []string{"/api/orders/7"}, []int{2, 3, 4}},
		{"", []string{"/api/orders/7", "/api/users/7"}, []int{1, 2, 3, 4}},
		{"", []string{"/api/users" + strings.Repeat(".", 2*longestLiteral)}, []int{0, 3, 4}},
		{"", []string{"*"}, []int{4}},
		{"shop.example.com", []string{"/api/users"}, []int{0, 3, 4, 5}},
	} {
		targets := make([]Target, len(c.paths))
		for i, path := range c.paths {
			targets[i].Parse(path, c.host, Standard)
		}
		if got := index.Find(nil, targets); !slices.Equal(got, c.want) {
			t.Errorf("Find(%s %.40q) = %v, want %v", c.host, c.paths, got, c.want)
		}
	}
}
