package table_test

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

const byUser = `name: api
tables: { users: users.json }
attributes:
  user: { header: X-User }
  team: { table: users, by: user, column: team }
  plan: { table: users, by: user, column: plan }
rules: { all: { key: [team+plan], limits: 10/1m } }
`

// Nodes of earlier releases compare this digest, so each column must hash exactly these lines.
func TestTheDigestHashesTheSortedAndQuotedRows(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		alphabet := rapid.SampledFrom([]string{"ab", "ab ~", `ab"`, `ab\`, "ab\x7f", "ab\x1f", "abü"}).Draw(t, "alphabet")
		texts := rapid.Map(rapid.StringOfN(rapid.RuneFrom([]rune(alphabet)), 0, 12, -1), func(s string) string { return "a" + s + "z" })
		teams := rapid.MapOfN(texts, texts, 1, 600).Draw(t, "teams")
		rows := [][]string{{"user", "team", "plan"}}
		for user, team := range teams {
			rows = append(rows, []string{user, team, "pro"})
		}
		src, _ := json.Marshal(rows)
		policies, problems := policy.ParseAll(time.Now(), []yamlfile.File{{Name: "api.yaml", Src: []byte(byUser)}, {Name: "users.json", Src: src}})
		if problems.Err() {
			t.Fatal(problems)
		}
		var ofTeam, ofPlan bytes.Buffer
		for _, user := range slices.Sorted(maps.Keys(teams)) {
			fmt.Fprintf(&ofTeam, "%q %q\n", user, teams[user])
			fmt.Fprintf(&ofPlan, "%q %q\n", user, "pro")
		}
		for source, lines := range [][]byte{ofTeam.Bytes(), ofPlan.Bytes()} {
			sum := sha256.Sum256(lines)
			if got, want := policies[0].Tables()[0].Version().Digest(source), binary.BigEndian.Uint64(sum[:]); got != want {
				t.Errorf("Digest(%d) = %x, want %x", source, got, want)
			}
		}
	})
}
