package policy

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"go.yaml.in/yaml/v4"

	"github.com/stint-limiter/stint/transport/policy/table"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
	"github.com/stint-limiter/stint/transport/sys/textfile"
)

// This file reads policy files together with the tables that they refer to, and tells the two apart.

// SplitFiles separates policies from tables. A table is a file that another file refers to. Every other
// file must be a policy, because a node that skipped one would lack its limits.
func SplitFiles(files []yamlfile.File) (policies, tables []yamlfile.File) {
	var named []string
	for _, f := range files {
		named = append(named, tablePaths(f)...)
	}
	for _, f := range files {
		if slices.Contains(named, f.Name) && tablePaths(f) == nil {
			tables = append(tables, f)
		} else {
			policies = append(policies, f)
		}
	}
	return policies, tables
}

// mayNameTables spares most tables from being parsed as policies.
func mayNameTables(f yamlfile.File) bool {
	if len(f.Src) > yamlfile.MaxFile {
		return false
	}
	text := textfile.Decode(f.Src)
	return bytes.Contains(text, []byte("tables")) || bytes.Contains(text, []byte("jwks_file"))
}

// tablePaths returns the paths of the tables that a file refers to.
func tablePaths(f yamlfile.File) (paths []string) {
	if !mayNameTables(f) {
		return nil
	}
	d, none := yamlfile.Decoder{File: f.Name}, new(yaml.Node)
	root := cmp.Or(d.Open(f.Src, "policy"), none)
	add := func(name *yaml.Node) {
		paths = append(paths, filepath.Join(filepath.Dir(f.Name), filepath.Base(yamlfile.Deref(name).Value)))
	}
	names := cmp.Or(yamlfile.ValueOf(root, "tables"), none)
	for i := 1; i < len(names.Content); i += 2 {
		if yamlfile.Deref(names.Content[i]).Kind != yaml.MappingNode { // which names a URL
			add(names.Content[i])
		}
	}
	for _, issuer := range d.Items(yamlfile.Deref(cmp.Or(yamlfile.ValueOf(root, "jwt"), none)), "jwt") {
		if name := yamlfile.ValueOf(issuer, "jwks_file"); name != nil {
			add(name)
		}
	}
	return paths
}

// WithTables returns policies followed by the tables they refer to, read from each policy's
// directory. Missing tables are left for the parser to report.
func WithTables(policies []yamlfile.File) []yamlfile.File { return withTables(policies, nil) }

func withTables(policies []yamlfile.File, loaded []*table.Table) []yamlfile.File {
	files := slices.Clone(policies)
	for _, f := range policies {
		for _, path := range tablePaths(f) {
			if slices.ContainsFunc(files, func(f yamlfile.File) bool { return f.Name == path }) {
				continue
			}
			if file, err := table.ReadFile(path, loaded); err == nil {
				files = append(files, file)
			}
		}
	}
	return files
}

// ReadFiles reads the files at paths as UTF-8 without validating them, and appends the tables they
// refer to. An unreadable file is reported as a problem.
func ReadFiles(paths ...string) (files []yamlfile.File, unread yamlfile.Problems) {
	return ReadChangedFiles(nil, paths...)
}

// ReadChangedFiles is like [ReadFiles], but reads tables with [table.ReadFile]. Parse the result with the loaded tables
// in [Loader.Earlier]. If that fails, a policy may need the text of an unchanged file.
func ReadChangedFiles(loaded []*table.Table, paths ...string) (files []yamlfile.File, unread yamlfile.Problems) {
	for _, path := range paths {
		src, err := textfile.ReadAtMost(path, yamlfile.MaxFile)
		if err != nil {
			unread = append(unread, yamlfile.Problem{
				File:    path,
				Message: fmt.Sprintf("cannot read the policy: %v", errors.Unwrap(err)),
				Hint:    "check the path",
			})
			continue
		}
		files = append(files, yamlfile.File{Name: path, Src: textfile.Decode(src)})
	}
	return withTables(files, loaded), unread
}
