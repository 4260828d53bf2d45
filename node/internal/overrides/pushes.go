package overrides

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
	"github.com/stint-limiter/stint/transport/sys/textfile"
)

// One record has the files of all pushed policies, and a Catalog that says which belong to each. Two such records
// merge policy by policy (pushes_join.go).
//
// A record without a Catalog is a whole push, as releases up to 0.11.0 store it: it replaces all other policies,
// also those of the nodes' own files. Those releases read a record with a Catalog in the same way.

// A Part is the last change of one policy: a push, a removal, or a return to the nodes' own files.
type Part struct {
	// Policy is "" for a whole push.
	Policy  string   `json:"policy,omitempty"`
	Push    int64    `json:"push"` // 0 unless it has files
	Stamp   int64    `json:"stamp"`
	Author  string   `json:"author,omitempty"`
	Reason  string   `json:"reason,omitempty"`
	Names   []string `json:"names,omitempty"` // of the files
	Lineage *Lineage `json:"lineage,omitempty"`
	// Removed says that the policy does not apply, even if the nodes' own files have it.
	Removed bool `json:"removed,omitempty"`
}

// FollowsOwnFiles reports whether the nodes' own files decide about the policy.
func (p *Part) FollowsOwnFiles() bool { return len(p.Names) == 0 && !p.Removed }

// A Catalog describes the files of a record.
type Catalog struct {
	// Parts are sorted by policy.
	Parts []Part `json:"parts"`
	// Defaults has the policies that requests without a policy's name had when others were pushed. See Pushes.Select.
	Defaults []string `json:"defaults,omitempty"`
	// Base is the stamp of the last record that has replaced all policies, or 0. Only records with the same one merge.
	Base int64 `json:"base_ms,omitempty"`
}

// LastChanged names the policies of the latest change.
func (c *Catalog) LastChanged() (names []string) {
	var latest int64
	for _, p := range c.Parts {
		latest = max(latest, p.Stamp)
	}
	for _, p := range c.Parts {
		if p.Stamp == latest {
			names = append(names, p.Policy)
		}
	}
	return names
}

// A Version is a Part with its files.
type Version struct {
	Part
	Files Files
}

// Pushes is the content of a record of pushed policies. Nothing modifies its slices.
type Pushes struct {
	// Versions are sorted by policy.
	Versions []Version
	Defaults []string
	Base     int64
	// IsWhole says that no other policy applies.
	IsWhole bool
}

// Whole describes a record as one push of all policies. nil stands for the time before the first push.
func (r *Record) Whole() Version {
	if r == nil {
		return Version{}
	}
	v := Version{Part{Stamp: r.Stamp, Author: r.Author, Reason: r.Reason, Names: r.Files.Names(), Lineage: r.Lineage}, r.Files}
	if !r.Removed {
		v.Push = r.Push
	}
	return v
}

// Parts returns the last change of each policy, or the whole push. r may be nil.
func (r *Record) Parts() []Part {
	switch {
	case r == nil:
		return nil
	case r.Catalog == nil:
		return []Part{r.Whole().Part}
	}
	return r.Catalog.Parts
}

// Pushes decodes a record, which may be nil. It parses the policy files of a whole push.
func (r *Record) Pushes() (p Pushes) {
	switch {
	case r == nil:
	case r.Catalog != nil:
		p.Defaults, p.Base = r.Catalog.Defaults, r.Catalog.Base
		for _, part := range r.Catalog.Parts {
			v := Version{Part: part}
			for _, name := range part.Names {
				f := r.Files.named(r.PathOf(part.Policy, name))
				f.Name = name
				v.Files = append(v.Files, f)
			}
			p.Versions = append(p.Versions, v)
		}
	case r.Removed:
		p.Base = r.Stamp
	default:
		p.Base, p.IsWhole = r.Stamp, true
		for _, v := range Split(r.Files) {
			v.Push, v.Stamp, v.Author, v.Reason, v.Lineage = r.Push, r.Stamp, r.Author, r.Reason, r.Lineage
			p = p.With(v)
			p.Defaults = append(p.Defaults, v.Policy)
		}
	}
	return p
}

// PathOf returns the name that a policy's file has in the record. See Flatten.
func (r *Record) PathOf(policy, name string) string {
	if nested := policy + "/" + name; slices.Contains(r.Files.Names(), nested) {
		return nested
	}
	return name
}

// Split returns each policy among some files, with the tables that it names.
func Split(files Files) (versions []Version) {
	policies, tables := policy.SplitFiles(files.Decoded())
	for _, f := range policies {
		v := Version{Part: Part{Policy: nameOf(f)}}
		_, named := policy.SplitFiles(append([]yamlfile.File{f}, tables...))
		for _, own := range append([]yamlfile.File{f}, named...) {
			v.Files = append(v.Files, File{Name: path.Base(own.Name), Text: files.Text(own.Name)})
		}
		v.Names = v.Files.Names()
		versions = append(versions, v)
	}
	return versions
}

// nameOf returns the name of a policy. For a file that has none, and so cannot be loaded, it returns that of the file.
func nameOf(f yamlfile.File) string {
	d, none := yamlfile.Decoder{File: f.Name}, new(yaml.Node)
	name := cmp.Or(yamlfile.ValueOf(cmp.Or(d.Open(f.Src, "policy"), none), "name"), none)
	return cmp.Or(yamlfile.Deref(name).Value, f.Name)
}

// Flatten returns the files of several policies. A table that they share is there once. If a policy has
// another file under a name that is taken, all its files are in a directory with the policy's name.
func Flatten(versions []Version) (all Files) {
	for _, v := range versions {
		isTaken := func(f File) bool {
			return slices.ContainsFunc(all, func(other File) bool { return other.Name == f.Name && !other.equal(f) })
		}
		isNested := slices.ContainsFunc(v.Files, isTaken)
		for _, f := range v.Files {
			if isNested {
				f.Name = v.Policy + "/" + f.Name
			}
			if !slices.Contains(all.Names(), f.Name) {
				all = append(all, f)
			}
		}
	}
	return all
}

// Of returns the version of a policy. One that was never pushed has the stamp 0.
func (p *Pushes) Of(policy string) Version {
	if i, found := p.find(policy); found {
		return p.Versions[i]
	}
	return Version{Part: Part{Policy: policy}}
}

func (p *Pushes) find(policy string) (i int, found bool) {
	return slices.BinarySearchFunc(p.Versions, policy, func(v Version, name string) int { return strings.Compare(v.Policy, name) })
}

// With returns a copy in which some policies have other versions.
func (p *Pushes) With(versions ...Version) Pushes {
	next := *p
	next.Versions = slices.Clone(p.Versions)
	for _, v := range versions {
		if i, found := next.find(v.Policy); found {
			next.Versions[i] = v
		} else {
			next.Versions = slices.Insert(next.Versions, i, v)
		}
	}
	return next
}

// SetPushes replaces the content of a record.
func (r *Record) SetPushes(p *Pushes) {
	r.Catalog = &Catalog{Parts: []Part{}, Defaults: p.Defaults, Base: p.Base}
	for _, v := range p.Versions {
		r.Catalog.Parts = append(r.Catalog.Parts, v.Part)
	}
	r.Files = Flatten(p.Versions)
	// Release 0.11.0 then applies its own files. No node may prune such a record, because a Part can hide those.
	r.Removed, r.Kept = len(r.Files) == 0, maxStamp
}

// Decoded returns the files as the parser takes them.
func (files Files) Decoded() (list []yamlfile.File) {
	for _, f := range files {
		list = append(list, yamlfile.File{Name: f.Name, Src: textfile.DecodeStored(f.Text)})
	}
	return list
}
