package pushes

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"io"
)

// This file encodes files as a list, as preflights and the combined record have them.

type listedFile struct {
	Name string `json:"name"`
	Text []byte `json:"text"`
	Gzip []byte `json:"gzip,omitempty"` // instead of Text
	// Hidden is how release 0.12.0 lists files of over 8 MiB in all. The element that has them is no file.
	Hidden []listedFile `json:"hidden,omitempty"`
}

func (files Files) MarshalJSON() ([]byte, error) {
	list := []listedFile{}
	for _, f := range files {
		listed := listedFile{Name: f.Name, Gzip: f.gzip}
		if f.gzip == nil {
			listed.Text = f.Text
		}
		list = append(list, listed)
	}
	return json.Marshal(list)
}

// UnmarshalJSON rejects files that decompress to more than MaxPolicies in total.
func (files *Files) UnmarshalJSON(raw []byte) (err error) {
	var list []listedFile
	if err := json.Unmarshal(raw, &list); err != nil {
		return err
	}
	if len(list) == 1 && list[0].Hidden != nil {
		list = list[0].Hidden
	}
	left := MaxPolicies
	for _, listed := range list {
		f := File{Name: listed.Name, Text: listed.Text, gzip: listed.Gzip}
		if f.gzip != nil {
			if f.Text, err = decompress(f.gzip, left); err != nil {
				return err
			}
		}
		left -= len(f.Text)
		*files = append(*files, f)
	}
	return nil
}

func compress(text []byte) []byte {
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	_, _ = w.Write(text) // a Buffer does not fail
	_ = w.Close()
	return packed.Bytes()
}

func decompress(packed []byte, maxBytes int) ([]byte, error) {
	r, err := gzip.NewReader(bytes.NewReader(packed))
	if err != nil {
		return nil, err
	}
	text, err := io.ReadAll(io.LimitReader(r, int64(maxBytes)+1))
	if len(text) > maxBytes {
		return nil, fmt.Errorf("the policy files exceed %d bytes in total", MaxPolicies)
	}
	return text, err
}
