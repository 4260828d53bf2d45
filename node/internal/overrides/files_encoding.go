package overrides

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"io"
	"slices"
)

// This file encodes the files of pushed policies, for records and trials.

// fileRecord is the encoded form of a File.
type fileRecord struct {
	Name string `json:"name"`
	Text []byte `json:"text"`
	Gzip []byte `json:"gzip,omitempty"` // instead of Text
}

// A listedFile is an element of encoded Files.
type listedFile struct {
	fileRecord
	// Hidden has the real files, if this one is the placeholder.
	Hidden []fileRecord `json:"hidden,omitempty"`
}

// Release 0.11.0 does not start with more than maxAtOlderNodes in a record on its disk. So such files are hidden
// behind a placeholder, which is an invalid policy. That release then keeps the record whole, applies no part of it,
// and has the placeholder's name in its error.
const placeholderName, placeholderText = "pushes-over-8-MiB-need-release-0.12.0", "upgrade: this node\n"

// fitOlderNodes reports whether release 0.11.0 can decode the files.
func (files Files) fitOlderNodes() bool { return files.Size() <= maxAtOlderNodes }

// compress sets gzip in each large file.
func (files Files) compress() {
	for i := range files {
		f := &files[i]
		if f.gzip != nil || len(f.Text) <= maxUncompressed {
			continue
		}
		var packed bytes.Buffer
		w := gzip.NewWriter(&packed)
		_, _ = w.Write(f.Text) // a Buffer does not fail
		_ = w.Close()
		f.gzip = packed.Bytes()
	}
}

func (files Files) records() (records []fileRecord) {
	files = slices.Clone(files)
	files.compress()
	for _, f := range files {
		r := fileRecord{Name: f.Name, Gzip: f.gzip}
		if f.gzip == nil {
			r.Text = f.Text
		}
		records = append(records, r)
	}
	return records
}

func (files Files) MarshalJSON() ([]byte, error) {
	if files.fitOlderNodes() {
		return json.Marshal(files.records())
	}
	placeholder := fileRecord{Name: placeholderName, Text: []byte(placeholderText)}
	return json.Marshal([]listedFile{{placeholder, files.records()}})
}

// CheckCompressed returns an error for the operator if the files do not fit a record.
func (files Files) CheckCompressed() error {
	if files.fitOlderNodes() {
		return nil
	}
	size := 0
	for _, r := range files.records() {
		size += len(r.Name) + len(r.Text) + len(r.Gzip)
	}
	if size > maxCompressed {
		return fmt.Errorf("the policy files total %d bytes when they are compressed; the maximum is %d: %s", size, maxCompressed, ShrinkAdvice)
	}
	return nil
}

func (files *Files) UnmarshalJSON(raw []byte) (err error) {
	var list []listedFile
	if err := json.Unmarshal(raw, &list); err != nil {
		return err
	}
	*files, err = decodeFiles(list, nil)
	return err
}

// decodeFiles rejects files that decompress to more than MaxPolicies in total. The result shares its memory with
// those of the known files that it has too.
func decodeFiles(list []listedFile, known Files) (files Files, err error) {
	var records []fileRecord
	for _, f := range list {
		if f.Hidden == nil {
			records = append(records, f.fileRecord)
		}
		records = append(records, f.Hidden...)
	}
	left := MaxPolicies
	for _, r := range records {
		f := File{Name: r.Name, Text: r.Text, gzip: r.Gzip}
		if i := slices.IndexFunc(known, func(k File) bool { return k.gzip != nil && bytes.Equal(k.gzip, f.gzip) }); i >= 0 {
			f.Text, f.gzip = known[i].Text, known[i].gzip
		} else if f.gzip != nil {
			if f.Text, err = decompress(f.gzip, left+1); err != nil {
				return nil, err
			}
		}
		left -= len(f.Text)
		if left < 0 {
			return nil, fmt.Errorf("the policy files exceed %d bytes in total", MaxPolicies)
		}
		files = append(files, f)
	}
	return files, nil
}

func decompress(packed []byte, maxBytes int) ([]byte, error) {
	text, err := gzip.NewReader(bytes.NewReader(packed))
	if err != nil {
		return nil, err
	}
	return io.ReadAll(io.LimitReader(text, int64(maxBytes)))
}
