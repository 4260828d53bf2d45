package roster

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"github.com/stint-limiter/stint/node/internal/sys/datafile"
)

// FileSuffix follows the node's name in the name of its file.
const FileSuffix = ".roster"

const (
	fileFormat = 1
	// maxFileSize is far more than MaxSeats need.
	maxFileSize = 4 << 20
)

type file struct {
	Format int `json:"format"`
	Roster
}

// Save replaces the file at path.
func Save(path string, r Roster) error {
	return datafile.Replace(path, func(w io.Writer) error { return json.NewEncoder(w).Encode(file{fileFormat, r}) })
}

// Load reads what Save wrote. Without a file it returns no roster and no error.
func Load(path string) (Roster, error) {
	in, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return Roster{}, nil
	}
	if err != nil {
		return Roster{}, err
	}
	defer in.Close()
	var f file
	switch err := json.NewDecoder(io.LimitReader(in, maxFileSize)).Decode(&f); {
	case err != nil:
		return Roster{}, fmt.Errorf("read %s: %w", path, err)
	case f.Format != fileFormat:
		return Roster{}, fmt.Errorf("read %s: it has format %d, and this release reads format %d", path, f.Format, fileFormat)
	case !f.isValid():
		return Roster{}, fmt.Errorf("read %s: its seats are inconsistent", path)
	}
	return f.merge(f.Roster), nil // sorts its proposals
}
