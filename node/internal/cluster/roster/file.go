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

const (
	fileFormat = 1
	// maxFileSize is far more than MaxSeats need.
	maxFileSize = 4 << 20
)

// Stored is what a node remembers of its cluster. A file from before IDs has only the Roster.
type Stored struct {
	Roster
	Cluster uint64 `json:"cluster,omitempty"` // the cluster's ID
	Node    uint64 `json:"node,omitempty"`    // the node's own: see Seat.ID
	// IsProvisional says that the cluster is: see package affiliation.
	IsProvisional bool `json:"provisional,omitempty"`
	// FormerSeats is the size of a roster that the node has had under another name.
	FormerSeats int `json:"former_seats,omitempty"`
	// WasMinority says that the node has stopped gracefully on the smaller side of a network partition.
	WasMinority bool `json:"was_minority,omitempty"`
	// Peers has the other members that may have had counters. One that is leaving has some, but no seat.
	Peers []string `json:"peers,omitempty"`
	// JoinAddresses is Join.Addresses if the node has stopped gracefully while no member was missing, or else 0.
	JoinAddresses int `json:"join_addresses,omitempty"`
}

// Renamed returns what still applies to a node with another name. Its predecessor may run elsewhere, so that seat
// is not its own. The other seats would keep a cluster whose nodes all have new names in the minority for good.
func (s Stored) Renamed() Stored {
	return Stored{Cluster: s.Cluster, IsProvisional: s.IsProvisional, FormerSeats: max(s.size(), s.FormerSeats), WasMinority: s.WasMinority}
}

// Moved returns what still applies to a node with another --join. Its files may be a copy, so it takes the ID of
// the cluster that it finds there, or founds a new one.
func (s Stored) Moved() Stored {
	return Stored{Node: s.Node, FormerSeats: max(s.size(), s.FormerSeats), WasMinority: s.WasMinority}
}

// HoldersByID returns the names of the seats' holders, by Seat.ID.
func (s Stored) HoldersByID() map[uint64]string {
	names := map[uint64]string{}
	for seat := range s.held {
		names[seat.ID] = seat.Holder
	}
	return names
}

// Peek returns what a node has stored in a directory, which may be "". The node reports a damaged file when it starts.
func Peek(dir, node string) Stored {
	if dir == "" {
		return Stored{}
	}
	stored, _ := Load(datafile.Roster.Path(dir, node))
	return stored
}

type file struct {
	Format int `json:"format"`
	Stored
}

// Save replaces the file at path.
func Save(path string, r Stored) error {
	return datafile.Replace(path, func(w io.Writer) error { return json.NewEncoder(w).Encode(file{fileFormat, r}) })
}

// Load reads what Save wrote. Without a file it returns no roster and no error.
func Load(path string) (Stored, error) {
	in, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return Stored{}, nil
	}
	if err != nil {
		return Stored{}, err
	}
	defer in.Close()
	var f file
	switch err := json.NewDecoder(io.LimitReader(in, maxFileSize)).Decode(&f); {
	case err != nil:
		return Stored{}, fmt.Errorf("read %s: %w", path, err)
	case f.Format != fileFormat:
		return Stored{}, fmt.Errorf("read %s: it has format %d, and this release reads format %d", path, f.Format, fileFormat)
	case !f.isValid():
		return Stored{}, fmt.Errorf("read %s: its seats are inconsistent", path)
	}
	f.Roster = f.merge(Roster{}) // sorts its proposals
	return f.Stored, nil
}
