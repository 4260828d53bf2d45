package admin

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"time"

	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/internal/command"
	"github.com/stint-limiter/stint/node/internal/state/overrides"
)

// streamedPage is how many records are in memory at a time while the whole list is sent.
const streamedPage = 250

// listRecords responds with one page of overrides and blocks, or with all if there is no limit.
func (a *api) listRecords(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	limit, paged := streamedPage, query.Has("limit")
	if paged {
		var err error
		limit, err = strconv.Atoi(query.Get("limit"))
		if err != nil || limit < 1 || limit > adminapi.MaxPage {
			problem(http.StatusBadRequest, fmt.Sprintf("limit must be a number from 1 to %d", adminapi.MaxPage)).Respond(w)
			return
		}
	}
	page, err := a.Store.Page(query.Get("after"), limit)
	if err != nil {
		problem(http.StatusBadRequest, err.Error()).Respond(w)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	out := bufio.NewWriter(w)
	defer out.Flush()
	fmt.Fprint(out, `{"records":[`)
	m := command.NewMatcher(a.Store, a.Policies()).WithPrograms(a.Programs, time.Now())
	err = writeRecords(out, m, page.Records, "")
	for err == nil && !paged && page.Next != "" {
		page, err = a.Store.Page(page.Next, limit)
		if err == nil {
			err = writeRecords(out, m, page.Records, ",")
		}
	}
	if err != nil { // the client has gone
		return
	}
	fmt.Fprintf(out, `],"total":%d`, page.Total)
	if page.Next != "" {
		fmt.Fprintf(out, `,"next":%q`, page.Next)
	}
	fmt.Fprintln(out, "}")
}

// writeRecords writes records with commas between them, and separator before the first.
func writeRecords(w io.Writer, m *command.Matcher, records []overrides.Record, separator string) error {
	for i := range records {
		text, err := json.Marshal(m.Listed(&records[i]))
		if err != nil {
			return err
		}
		if _, err := fmt.Fprintf(w, "%s%s", separator, text); err != nil {
			return err
		}
		separator = ","
	}
	return nil
}
