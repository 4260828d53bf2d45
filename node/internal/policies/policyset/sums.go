package policyset

import (
	"crypto/sha256"
	"encoding/hex"
	"path/filepath"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/node/internal/state/pushes"
	"github.com/stint-limiter/stint/transport/policy/table"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// This file identifies files by their content. Pushes store the results, so they must be the same in all releases.

type fileSum = [sha256.Size]byte

// knownSums has the sums of some files by their textfile.Checksum, which is much faster. It is immutable.
type knownSums map[uint64]fileSum

// of returns the sums of some files. It hashes only those that k lacks. k must have those that are unchanged.
func (k knownSums) of(files []yamlfile.File) (list []fileSum, next knownSums) {
	next = knownSums{}
	for _, f := range files {
		checksum := table.ChecksumOf(f)
		sum, isKnown := k[checksum]
		if !isKnown {
			sum = hashFile(f)
		}
		list, next[checksum] = append(list, sum), sum
	}
	return list, next
}

// identify returns the sums of some files. sumFor returns that of one.
func identify(files []yamlfile.File, sumFor func(yamlfile.File) fileSum) ownFiles {
	var sums []string
	byName := pushes.FileSums{}
	for _, f := range files {
		sum := sumFor(f)
		sums = append(sums, string(sum[:]))
		byName[filepath.Base(f.Name)] += hex.EncodeToString(sum[:8]) // two directories may have the same name
	}
	slices.Sort(sums)
	sum := sha256.Sum256([]byte(strings.Join(sums, "")))
	return ownFiles{hex.EncodeToString(sum[:8]), byName}
}

func hashFile(f yamlfile.File) fileSum { return sha256.Sum256(f.Src) }

// sumOf identifies the contents of some files, whatever their names and order.
func sumOf(files []yamlfile.File) string { return identify(files, hashFile).sum }

func sumsOf(files []yamlfile.File) pushes.FileSums { return identify(files, hashFile).sums }
