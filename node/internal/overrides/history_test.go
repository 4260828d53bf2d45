package overrides

import (
	"bytes"
	"crypto/rand"
	"slices"
	"testing"
	"time"
)

func TestTheHistoryDropsTheOldestFilesFirst(t *testing.T) {
	table := NewTable(1, func() {})
	table.SetFreeBytes(func() int64 { return archiveShare * 25_000 })
	texts := map[int64][]byte{}
	for push := int64(1); push <= 5; push++ {
		texts[push] = append([]byte(hashPrefix), make([]byte, 10_000)...)
		rand.Read(texts[push][len(hashPrefix):]) // so that it cannot be compressed
		table.SetHashKeyName("first")
		records, err := table.Archive(table.Policies().Whole())
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range append(records, Record{Kind: Policies, Key: PoliciesKey, Files: Files{{Name: "a.csv", Text: texts[push]}}}) {
			if _, err := table.Put(time.Now(), r); err != nil {
				t.Fatal(err)
			}
		}
	}
	history := table.History()
	var kept []int64
	for _, past := range history[1:] {
		if files, err := table.FilesOf(&past); err == nil && bytes.Equal(files[0].Text, texts[past.Push]) {
			kept = append(kept, past.Push)
		}
	}
	if len(history) != 6 || !slices.Equal(kept, []int64{4, 3}) {
		t.Errorf("%d entries with the files of %v, want 6 with those of 4 and 3", len(history), kept)
	}
	table.SetHashKeyName("second")
	if _, err := table.FilesOf(&history[1]); err == nil {
		t.Error("FilesOf() returned hashes of another key, want an error")
	}
}
