package pushes

import (
	"archive/zip"
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/stint-limiter/stint/node/internal/state/replica"
)

// This file reads what releases up to 0.12.0 store: one combined record with the files of all pushed policies, and ten
// slots of history for each. They stay in the store as they are, so that such a member can run beside this one.
//
// A record with a catalog has a part for each policy. One without is a whole push, which replaces all other policies
// and all own files. A slot without a policy has an earlier whole push.
//
// These records have no steps, so their stamps stand in. Nor do they name renames, which are inferred here.

const (
	combinedKind = "policies"
	slotKind     = "past-policies"
)

// A part is a change of one policy, or a whole push.
type part struct {
	Policy  string   `json:"policy"`
	Push    int64    `json:"push"` // 0 unless it has files
	Stamp   int64    `json:"stamp"`
	Author  string   `json:"author"`
	Reason  string   `json:"reason"`
	Names   []string `json:"names"`
	Lineage *lineage `json:"lineage"`
	Removed bool     `json:"removed"`
}

type lineage struct {
	Circumstances
	Previous *int64 `json:"previous_ms"`
	Restores *int64 `json:"restores"`
	// Defaults is set in the removal of a default policy: the default policies until then.
	Defaults []string `json:"defaults"`
}

type catalog struct {
	Parts    []part   `json:"parts"`
	Defaults []string `json:"defaults"`
	// Base is the stamp of the last whole push, or 0.
	Base int64 `json:"base_ms"`
}

// version returns a part without its files, and without what only other records can tell.
func (p *part) version() *Version {
	step := Step{Stamp: p.Stamp}
	v := &Version{Policy: p.Policy, Step: step, Origin: step, Push: p.Push, Author: p.Author, Reason: p.Reason}
	if l := p.Lineage; l != nil {
		v.Restores, v.Circumstances = l.Restores, l.Circumstances
		if l.Previous != nil {
			v.Parent = &Step{Stamp: *l.Previous}
		}
	}
	switch {
	case p.Push > 0:
		v.State = Pushed
	case p.Removed:
		v.State = Removed
		v.HidesFiles = v.Region != "" || !slices.Equal(v.SeenFiles, []string{""})
	}
	return v
}

// decoded is the content of a combined record or a slot.
type decoded struct {
	// whole is nil unless it is a whole push, or a return of all policies to the own files.
	whole    *Version
	versions []*Version
	contents map[string]*content
	bytes    int64 // of the texts that contents holds
}

// Bytes implements replica.Sizer.
func (d *decoded) Bytes() int64 { return d.bytes + int64(len(d.versions))<<10 }

// maxHeld is the size up to which a file's text stays in memory. A larger one is decoded again when it is read.
const maxHeld = 64 << 10

// attach gives a version some files. reread returns them again, with the names that pathOf returns.
func (d *decoded) attach(v *Version, files Files, pathOf func(name string) string, reread func() (Files, error)) {
	v.HasHashes = files.haveHashes()
	for _, f := range files {
		ref := FileRef{Name: f.Name, Sum: sumOf(f.Text), Length: len(f.Text), Compressed: len(f.gzip)}
		if f.gzip == nil {
			ref.Compressed = len(compress(f.Text))
		}
		v.Files = append(v.Files, ref)
		path, text := pathOf(f.Name), f.Text
		if len(text) <= maxHeld {
			d.contents[ref.Sum] = &content{load: func() ([]byte, error) { return text, nil }}
			d.bytes += int64(len(text))
			continue
		}
		d.contents[ref.Sum] = &content{load: func() ([]byte, error) {
			all, err := reread()
			return all.Text(path), err
		}}
	}
}

// addWhole adds a whole push, and a version for each of its policies.
func (d *decoded) addWhole(p *part, files Files, reread func() (Files, error)) {
	d.whole = p.version()
	d.attach(d.whole, files, func(name string) string { return name }, reread)
	policies := Split(files)
	for _, own := range policies {
		v := p.version()
		v.Policy, v.SeenFiles = own.Policy, nil // that is about the files of all policies together
		for _, other := range policies {
			if other.Policy != v.Policy { // they have applied to the same traffic
				v.Heirs = append(v.Heirs, other.Policy)
			}
		}
		v.HasHashes = own.Files.haveHashes()
		for _, f := range own.Files {
			path := files.PathOf(v.Policy, f.Name)
			if i := slices.Index(files.Names(), path); i >= 0 {
				ref := d.whole.Files[i]
				ref.Name = f.Name
				v.Files = append(v.Files, ref)
			}
		}
		d.versions = append(d.versions, v)
	}
}

type combined struct {
	replica.Header
	Push    int64    `json:"push"` // the highest number
	Lineage *lineage `json:"lineage"`
	Catalog *catalog `json:"catalog"`
	// FirstStamp is set if a side that has prevailed has given the record another stamp.
	FirstStamp int64 `json:"first_stamp"`
	decoded    `json:"-"`
}

func decodeCombined(raw []byte) (replica.Value, error) {
	reread := func() (Files, error) {
		var r struct {
			Files Files `json:"files"`
		}
		err := json.Unmarshal(raw, &r)
		return r.Files, err
	}
	c := &combined{contents: map[string]*content{}}
	files, err := reread()
	if err := cmp.Or(err, json.Unmarshal(raw, c)); err != nil {
		return nil, err
	}
	if c.Catalog == nil {
		p := part{Stamp: cmp.Or(c.FirstStamp, c.Stamp), Author: c.Author, Reason: c.Reason, Lineage: c.Lineage}
		if !c.Removed {
			p.Push = c.Push
		}
		c.addWhole(&p, files, reread)
		return c, nil
	}
	for _, p := range c.Catalog.Parts {
		v, own := p.version(), Files{}
		pathOf := func(name string) string { return files.PathOf(p.Policy, name) }
		for _, name := range p.Names {
			if i := slices.Index(files.Names(), pathOf(name)); i >= 0 {
				own = append(own, File{Name: name, Text: files[i].Text, gzip: files[i].gzip})
			}
		}
		c.attach(v, own, pathOf, reread)
		c.versions = append(c.versions, v)
	}
	return c, nil
}

// Describe implements replica.Rule.
func (c *combined) Describe() string {
	if c.Removed {
		return byAuthor("the removal of pushed policies", c.Author)
	}
	return byAuthor(fmt.Sprint("push ", c.Push), c.Author)
}

// SetsSameAs implements replica.Rule.
func (c *combined) SetsSameAs(other replica.Value) bool {
	return slices.EqualFunc(c.versions, other.(*combined).versions, (*Version).HasSameFiles)
}

// LogEntry implements replica.Loggable.
func (c *combined) LogEntry() (string, []any) { return "push", []any{"push", c.Push} }

type slot struct {
	replica.Header
	quiet
	decoded `json:"-"`
	// overruledBy is the stamp of the push that has replaced this one without knowing it, or 0.
	overruledBy int64
	// LastPush may be a number that the slot has got in place of its own.
	LastPush int64 `json:"push"`
}

type pastPush struct {
	part
	Archive     []byte `json:"archive"` // in the format ZIP; nil if there was no room
	HashKey     string `json:"hash_key"`
	OverruledBy int64  `json:"overruled_by_ms"`
}

func readPast(raw []byte) (*pastPush, error) {
	var r struct {
		Past *pastPush `json:"past"`
	}
	err := json.Unmarshal(raw, &r)
	return r.Past, err
}

func decodeSlot(raw []byte) (replica.Value, error) {
	s := &slot{contents: map[string]*content{}}
	past, err := readPast(raw)
	if err := cmp.Or(err, json.Unmarshal(raw, s)); err != nil || past == nil {
		return s, err
	}
	s.overruledBy = past.OverruledBy
	reread := func() (Files, error) {
		past, err := readPast(raw)
		if err != nil {
			return nil, err
		}
		return unzip(past.Archive)
	}
	// Only the files of a whole push name its policies. Other archives stay packed, because a start would take seconds.
	files, err := Files(nil), error(nil)
	if past.Policy == "" && past.Archive != nil {
		files, err = unzip(past.Archive)
	}
	if past.Policy == "" && err == nil && (files != nil || past.Push == 0) {
		s.addWhole(&past.part, files, reread)
	} else {
		s.addPacked(past, reread)
	}
	for _, v := range s.versions {
		v.HashKey = past.HashKey
	}
	return s, nil
}

// addPacked adds a version whose files are identified by their place, and not by their content.
func (s *slot) addPacked(past *pastPush, reread func() (Files, error)) {
	v := past.version()
	for _, name := range past.Names {
		ref := FileRef{Name: name, Sum: fmt.Sprint(past.Policy, "/", past.Stamp, "/", name), Compressed: len(past.Archive) / len(past.Names)}
		v.Files = append(v.Files, ref)
		if past.Archive != nil && past.Policy != "" {
			s.contents[ref.Sum] = &content{load: func() ([]byte, error) {
				all, err := reread()
				return all.Text(name), err
			}}
		}
	}
	s.versions = append(s.versions, v)
}

func unzip(packed []byte) (files Files, err error) {
	archive, err := zip.NewReader(bytes.NewReader(packed), int64(len(packed)))
	if err != nil {
		return nil, err
	}
	for _, f := range archive.File {
		if len(files) == maxFiles || f.UncompressedSize64 > uint64(max(MaxPolicies-files.Size(), 0)) {
			return nil, errors.New("its files exceed the maximum size of a push")
		}
		r, err := f.Open()
		if err != nil {
			return nil, err
		}
		text, err := io.ReadAll(r) // it fails beyond the stated size
		if err := errors.Join(err, r.Close()); err != nil {
			return nil, err
		}
		files = append(files, File{Name: f.Name, Text: text})
	}
	return files, nil
}
