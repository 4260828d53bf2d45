package pushes

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"path"
	"slices"

	"go.yaml.in/yaml/v4"

	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
	"github.com/stint-limiter/stint/transport/sys/textfile"
)

// A File is a policy file, or a table.
type File struct {
	Name string // without a directory, except after Flatten
	Text []byte

	// Files.pack sets these, so that a large file is compressed and hashed once.
	gzip []byte
	sum  string
}

func (f File) equal(other File) bool { return f.Name == other.Name && bytes.Equal(f.Text, other.Text) }

// A FileRef is a file of a version, without its text.
type FileRef struct {
	Name string `json:"name"`
	// Sum identifies the content.
	Sum        string `json:"sum"`
	Length     int    `json:"length"`
	Compressed int    `json:"compressed"`
}

// Files are those of one or more policies.
type Files []File

// Names returns the names of the files.
func (files Files) Names() (names []string) {
	for _, f := range files {
		names = append(names, f.Name)
	}
	return names
}

// Text returns the text of a file, or nil.
func (files Files) Text(name string) []byte {
	if i := slices.IndexFunc(files, func(f File) bool { return f.Name == name }); i >= 0 {
		return files[i].Text
	}
	return nil
}

// Replace gives a file another text, and reports whether there is such a file.
func (files Files) Replace(name string, text []byte) bool {
	i := slices.IndexFunc(files, func(f File) bool { return f.Name == name })
	if i >= 0 {
		files[i] = File{Name: name, Text: text}
	}
	return i >= 0
}

// Size returns the bytes of the files with their names.
func (files Files) Size() (size int) {
	for _, f := range files {
		size += len(f.Name) + len(f.Text)
	}
	return size
}

// Decoded returns the files as the parser takes them.
func (files Files) Decoded() (list []yamlfile.File) {
	for _, f := range files {
		list = append(list, yamlfile.File{Name: f.Name, Src: textfile.DecodeStored(f.Text)})
	}
	return list
}

func (files Files) haveHashes() bool {
	return slices.ContainsFunc(files, func(f File) bool { return bytes.Contains(f.Text, []byte(caller.HashPrefix)) })
}

// pack compresses and hashes the files in place.
func (files Files) pack() {
	for i := range files {
		if f := &files[i]; f.sum == "" {
			f.gzip, f.sum = compress(f.Text), sumOf(f.Text)
		}
	}
}

func sumOf(text []byte) string {
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:])
}

// refs packs the files, and describes them.
func (files Files) refs() (refs []FileRef) {
	files.pack()
	for _, f := range files {
		refs = append(refs, FileRef{Name: f.Name, Sum: f.sum, Length: len(f.Text), Compressed: len(f.gzip)})
	}
	return refs
}

// PolicyFiles are the file of one policy, and then the tables that it names.
type PolicyFiles struct {
	Policy string
	Files  Files
}

// Split returns each policy among some files.
func Split(files Files) (list []PolicyFiles) {
	policies, tables := policy.SplitFiles(files.Decoded())
	for _, f := range policies {
		p := PolicyFiles{Policy: nameOf(f)}
		_, named := policy.SplitFiles(append([]yamlfile.File{f}, tables...))
		for _, own := range append([]yamlfile.File{f}, named...) {
			p.Files = append(p.Files, File{Name: path.Base(own.Name), Text: files.Text(own.Name)})
		}
		list = append(list, p)
	}
	return list
}

// nameOf returns the name of a policy. For a file that has none, and so cannot be loaded, it returns that of the file.
func nameOf(f yamlfile.File) string {
	d, none := yamlfile.Decoder{File: f.Name}, new(yaml.Node)
	name := cmp.Or(yamlfile.ValueOf(cmp.Or(d.Open(f.Src, "policy"), none), "name"), none)
	return cmp.Or(yamlfile.Deref(name).Value, f.Name)
}

// Flatten returns the files of several policies. A table that they share is there once. If a policy has
// another file under a name that is taken, all its files are in a directory with the policy's name.
func Flatten(policies []PolicyFiles) (all Files) {
	for _, p := range policies {
		isTaken := func(f File) bool {
			return slices.ContainsFunc(all, func(other File) bool { return other.Name == f.Name && !other.equal(f) })
		}
		isNested := slices.ContainsFunc(p.Files, isTaken)
		for _, f := range p.Files {
			if isNested {
				f.Name = p.Policy + "/" + f.Name
			}
			if !slices.Contains(all.Names(), f.Name) {
				all = append(all, f)
			}
		}
	}
	return all
}

// PathOf returns the name that a policy's file has among flattened files.
func (files Files) PathOf(policy, name string) string {
	if nested := policy + "/" + name; slices.Contains(files.Names(), nested) {
		return nested
	}
	return name
}
