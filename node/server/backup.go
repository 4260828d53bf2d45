package server

import (
	"errors"
	"fmt"
	"io"
)

// backUp saves all that the node has in memory, and writes its files as a tar archive.
func (s *Server) backUp(w io.Writer) error {
	switch {
	case s.c.Data == "":
		return errors.New("this node has no files to back up: start it with a directory for --data")
	case !s.node.Ready():
		return errors.New("this node is not ready, so its files may be incomplete: see stint health")
	case len(s.dataWatch.Overlapping()) > 0:
		return errors.New("another node has a part of the data in the same --data: stop one of them first")
	}
	stores := s.parts.Stores()
	if err := stores.Flush(); err != nil {
		return fmt.Errorf("save the files under --data: %w; check the node's disk", err)
	}
	s.recordPlace()
	return s.dataDir.Backup(w, stores)
}
