package accesslog

import (
	"cmp"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
)

func TestSorterIsStableWithinItsBounds(t *testing.T) {
	t.Run("in files", func(t *testing.T) { testSorter(t, t.TempDir()) })
	t.Run("without a temporary directory", func(t *testing.T) { testSorter(t, filepath.Join(t.TempDir(), "missing")) })
}

func testSorter(t *testing.T, dir string) {
	t.Setenv("TMPDIR", dir)
	random := rand.New(rand.NewPCG(1, 2))
	for _, lines := range []int{0, 9, 10, 11, 30, 95} {
		s := sorter{maxBytes: 10 * lineOverhead, maxFiles: 3}
		var want, got []timedLine
		for i := range lines {
			want = append(want, timedLine{position(random.Int64N(20) - 5), i % 3, strconv.Itoa(i)})
			if err := s.add(want[i]); err != nil || s.bytes >= s.maxBytes || len(s.files) >= s.maxFiles {
				t.Fatalf("add() = %v, with %d bytes in memory and %d files", err, s.bytes, len(s.files))
			}
		}
		err := s.finish()
		for err == nil {
			var line timedLine
			if line, err = s.next(); err == nil {
				got = append(got, line)
			}
		}
		slices.SortStableFunc(want, func(a, b timedLine) int { return cmp.Compare(a.position, b.position) })
		if !errors.Is(err, io.EOF) || !slices.Equal(got, want) {
			t.Errorf("got %v and %v, want %v", got, err, want)
		}
		err = s.close()
		if left, _ := os.ReadDir(dir); err != nil || len(left) > 0 {
			t.Errorf("close() = %v, and leaves %v", err, left)
		}
	}
}
