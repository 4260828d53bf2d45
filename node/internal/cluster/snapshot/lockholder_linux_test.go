package snapshot

import "testing"

func TestFindHolder(t *testing.T) {
	const locks = `1: FLOCK  ADVISORY  WRITE 1717 fe:00:745853 0 EOF
2: -> FLOCK  ADVISORY  WRITE 1718 fe:00:745853 0 EOF
3: POSIX  ADVISORY  WRITE 5 fe:00:77 0 EOF
4: FLOCK  ADVISORY  WRITE 8 fe:00:99 0 EOF
5: FLOCK  ADVISORY  WRITE 9 fe:01:99 0 EOF
6: FLOCK  ADVISORY  WRITE 0 fe:01:100 0 EOF
`
	for inode, want := range map[uint64]int{745853: 1717, 5853: 0, 77: 0, 99: 0, 100: 0} {
		if got := findHolder([]byte(locks), inode); got != want {
			t.Errorf("inode %d: process %d, want %d", inode, got, want)
		}
	}
}
