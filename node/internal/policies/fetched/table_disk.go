package fetched

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/node/internal/sys/datafile"
	"github.com/stint-limiter/stint/transport/policy/table/tablesync"
)

// A TableDisk implements tablesync.Disk. It is a directory with two files for each table. ID has a line of JSON, and
// then the text. ID.head has that line as of the last check, so that an unchanged text is not written again.
type TableDisk string

// TableDiskOf returns the directory of a node under --data.
func TableDiskOf(data, node string) TableDisk {
	return TableDisk(datafile.Tables.Path(data, node))
}

const (
	tableFormat = 1
	headSuffix  = ".head"
)

type storedHead struct {
	Version int `json:"version"` // of the format
	tablesync.Head
}

func (d TableDisk) path(name string) string { return filepath.Join(string(d), name) }

// Load implements tablesync.Disk.
func (d TableDisk) Load(id string) (tablesync.Head, []byte, error) {
	file, err := os.ReadFile(d.path(id))
	if err != nil {
		return tablesync.Head{}, nil, err
	}
	line, text, _ := bytes.Cut(file, []byte("\n"))
	var h, later storedHead
	if json.Unmarshal(line, &h) != nil || h.Version != tableFormat {
		return tablesync.Head{}, nil, fmt.Errorf("%s is damaged, or from a later release", d.path(id))
	}
	line, _ = os.ReadFile(d.path(id + headSuffix))
	if json.Unmarshal(line, &later) == nil && later.Sum == h.Sum && later.Stamp > h.Stamp {
		h = later
	}
	return h.Head, text, nil
}

// Save implements tablesync.Disk.
func (d TableDisk) Save(id string, h tablesync.Head, text []byte) error {
	if text == nil {
		id += headSuffix
	}
	return datafile.Replace(d.path(id), func(w io.Writer) error {
		if err := json.NewEncoder(w).Encode(storedHead{tableFormat, h}); err != nil {
			return err
		}
		_, err := w.Write(text)
		return err
	})
}

// Prune implements tablesync.Disk.
func (d TableDisk) Prune(inUse []string) {
	entries, _ := os.ReadDir(string(d))
	for _, e := range entries {
		if !slices.Contains(inUse, idOf(e)) {
			_ = os.Remove(d.path(e.Name())) // the next call tries again
		}
	}
}

func idOf(e os.DirEntry) string {
	id, _, _ := strings.Cut(e.Name(), ".")
	return id
}
