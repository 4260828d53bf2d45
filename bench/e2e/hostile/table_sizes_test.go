//go:build e2e && long

package hostile

import (
	"bufio"
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
)

// A tableFormat writes a table. Its row has verbs for the key and for padding.
type tableFormat struct{ file, begin, row, separator, end string }

var tableFormats = []tableFormat{
	{"t.csv", "api_key,plan,note\n", "%s,pro,%s", "\n", "\n"},
	{"list.json", `{"results":[`, `{"api_key":"%s","plan":"pro","note":"%s"}`, ",", "]}"},
	{"map.json", "{", `"%s":{"plan":"pro","note":"%s"}`, ",", "}"},
	{"t.jsonl", "", `{"api_key":"%s","plan":"pro","note":"%s"}`, "\n", "\n"},
	{"t.yaml", "", `- {api_key: "%s", plan: pro, note: "%s"}`, "\n", "\n"},
}

// A tableSize is a table that a source sends, and the node's refusal of it, or "".
type tableSize struct {
	rows, rowBytes int
	refusal        string
}

// send writes one of some pages. Each key could also be a hash, which takes the most memory.
func (f tableFormat) send(w http.ResponseWriter, r *http.Request, size *tableSize, pages int) {
	from, _ := strconv.Atoi(r.URL.Query().Get("from"))
	to := min(from+size.rows/pages+1, size.rows)
	if to < size.rows {
		w.Header().Set("Link", fmt.Sprintf("<?from=%d>; rel=next", to))
	}
	keyBytes := base64.RawURLEncoding.EncodedLen(sha256.Size)
	padding := letters(max(size.rowBytes-len(f.row)-keyBytes, 0))
	out := bufio.NewWriterSize(w, 64<<10)
	defer out.Flush()
	before := f.begin
	for i := from; i < to && r.Context().Err() == nil; i++ {
		key := sha256.Sum256([]byte(strconv.Itoa(i)))
		fmt.Fprintf(out, before+f.row, base64.RawURLEncoding.EncodeToString(key[:]), padding)
		before = f.separator
	}
	fmt.Fprint(out, f.end)
}

// A table from a URL at each maximum is accepted, and one beyond it is refused. A node with too little memory
// refuses both. No node exceeds its memory limit, which would end it.
func TestTableSizes(t *testing.T) {
	const wideRow, noMemory = 16 << 10, "not enough memory"
	const wideRows = 128 << 20 / wideRow
	for _, format := range tableFormats {
		for _, pages := range []int{1, 500} {
			var yamlRefusal string
			if format.file == "t.yaml" && pages == 1 {
				yamlRefusal = noMemory // the manual asks for CSV or JSON at such sizes
			}
			for name, c := range map[string]struct {
				mib   int
				sizes []tableSize
			}{
				"rows":  {1024, []tableSize{{1_000_001, 0, cmp.Or(yamlRefusal, "1000000")}, {1_000_000, 0, yamlRefusal}}},
				"bytes": {1024, []tableSize{{wideRows + 10, wideRow, "128 MiB"}, {wideRows - 10, wideRow, yamlRefusal}}},
				"small": {256, []tableSize{{1_000_000, 0, noMemory}, {wideRows - 10, wideRow, noMemory}}},
			} {
				t.Run(fmt.Sprintf("%s/%d/%s", format.file, pages, name), func(t *testing.T) {
					fetchSizes(newSmallNode(t, c.mib, false), format, pages, c.sizes)
				})
			}
		}
	}
}

func fetchSizes(c *smallNode, format tableFormat, pages int, sizes []tableSize) {
	var offered atomic.Pointer[tableSize] // it is sent once, so that a retry costs nothing
	var sending atomic.Pointer[tableSize]
	source := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.RawQuery == "" {
			sending.Store(cmp.Or(offered.Swap(nil), &tableSize{rows: 1}))
		}
		format.send(w, r, sending.Load(), pages)
	}))
	defer source.Close()
	if err := c.reload(withTable(fmt.Sprintf(`{ url: "%s/%s", refresh: 1h }`, source.URL, format.file), "")[0]); err != nil {
		c.t.Fatal(err)
	}
	for _, size := range sizes {
		logged := len(c.log())
		offered.Store(&size)
		kit.Stint(c.t, "table", "refresh", "--admin", c.Admin()) // it may stop waiting before the node is done
		kit.Within(c.t, 3*time.Minute, func() error {            // after a refusal, the retry loads one row
			c.checkAlive()
			return kit.Unless(strings.Contains(c.log()[logged:], "table loaded"), "the node is still loading %+v", size)
		})
		if got, want := c.log()[logged:], cmp.Or(size.refusal, fmt.Sprintf(`"rows":%d,`, size.rows)); !strings.Contains(got, want) {
			c.t.Errorf("for %+v the node logs %s, want %q", size, got, want)
		}
	}
	c.t.Log(c.memory())
}
