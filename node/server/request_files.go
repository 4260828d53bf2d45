package server

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"

	"github.com/stint-limiter/stint/node/internal/enforce/lateends"
	"github.com/stint-limiter/stint/node/internal/sys/datafile"
	"github.com/stint-limiter/stint/node/internal/usage/historyservice"
)

// requestFiles keeps the requests that run in middleware while the whole cluster is stopped.
type requestFiles struct {
	c       *Config
	startID uint64
	doors   *doorSet
	history *historyservice.Service
	inbox   *lateends.Inbox
	log     *slog.Logger
}

func (r *requestFiles) save(requests []byte) error {
	name := fmt.Sprintf("%s.%d", r.c.Name, r.startID)
	err := datafile.Replace(datafile.Requests.Path(r.c.Data, name), func(w io.Writer) error {
		_, err := w.Write(requests)
		return err
	})
	if err == nil {
		r.history.LeaveRunning()
	}
	return err
}

// resume takes up the saved requests of any node name. Only the node that removes a file has them,
// because nodes may share a directory. If it crashes, usage reports have a gap.
func (r *requestFiles) resume() {
	if r.c.Data == "" || r.c.NoNetwork {
		return
	}
	files, _ := os.ReadDir(r.c.Data) // the snapshot reports a directory that cannot be read
	for _, file := range files {
		if !strings.HasSuffix(file.Name(), datafile.Requests.Suffix) {
			continue
		}
		path := filepath.Join(r.c.Data, file.Name())
		saved, err := os.ReadFile(path)
		if err == nil {
			err = os.Remove(path)
		}
		var startID uint64
		if err == nil {
			startID, err = r.doors.begin.Resume(saved)
		}
		switch {
		case err == nil && r.inbox.Awaits(startID): // its last batch closes the gap
		case err == nil:
			r.history.Resume(startID)
		case !errors.Is(err, fs.ErrNotExist):
			r.log.Error("cannot resume running requests", "file", path, "error", err, "hint", "usage reports have a gap for them")
		}
	}
}
