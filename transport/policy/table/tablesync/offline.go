package tablesync

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/stint-limiter/stint/transport/policy/table"
	"github.com/stint-limiter/stint/transport/policy/table/tablefile"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
	"github.com/stint-limiter/stint/transport/sys/textfile"
)

// This file is for commands that work on policy files without a node or a network.

// UseLocalCopies gives each table from a URL the rows of its local_copy, and returns their problems. A table
// without one stays unloaded.
func UseLocalCopies(tables []*table.Table) (problems yamlfile.Problems) {
	for t := range fromURLs(tables) {
		if t.Origin.LocalCopy != "" {
			problems = append(problems, useLocalCopy(t)...)
		}
	}
	return problems
}

// MissingCopies returns a warning for each table that [UseLocalCopies] leaves unloaded. It is for commands that plan requests.
func MissingCopies(tables []*table.Table) (problems yamlfile.Problems) {
	for t := range fromURLs(tables) {
		if t.Origin.LocalCopy == "" {
			problems = append(problems, t.ReportOfOrigin(yamlfile.Warning, "download the table, and add local_copy: "+t.Name+".csv",
				"commands do not fetch it, so they apply failure_mode to the rules that need it")...)
		}
	}
	return problems
}

func useLocalCopy(t *table.Table) yamlfile.Problems {
	path := t.Origin.LocalCopy
	if !filepath.IsAbs(path) {
		path = filepath.Join(filepath.Dir(t.PolicyFile()), path)
	}
	src, err := textfile.ReadAtMost(path, tablefile.MaxBytes)
	if err != nil {
		return t.ReportOfOrigin(yamlfile.Error, "download the table to that file",
			fmt.Sprintf("cannot read local_copy %q: %v", t.Origin.LocalCopy, errors.Unwrap(err)))
	}
	version, problems := t.ReadLocalCopy(t.Origin.LocalCopy, src)
	if version != nil {
		t.Use(version)
	}
	return problems
}

// RefuseFutile turns the warnings about lookups and conversions that can never succeed into errors.
func RefuseFutile(tables []*table.Table, problems yamlfile.Problems) {
	for i := range problems {
		if slices.ContainsFunc(tables, func(t *table.Table) bool { return t.IsFutile(&problems[i]) }) {
			problems[i].Severity = yamlfile.Error
		}
	}
}
