package policy

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/stint-limiter/stint/transport/policy/table"
	"github.com/stint-limiter/stint/transport/policy/table/tablefile"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// A Loader parses policies within a memory limit. The zero value has no limit.
type Loader struct {
	// MaxBytes limits the estimated memory that parsing takes. A file that needs more is reported
	// as an error before that memory is allocated.
	MaxBytes int64
	// Refused, if not nil, is called when files exceed MaxBytes.
	Refused func()
	// Earlier and OnDemand are those of [table.Options]. HashSecrets takes neither.
	Earlier  []*table.Table
	OnDemand bool
}

// ParseAll is like the function [ParseAll].
func (l *Loader) ParseAll(now time.Time, files []yamlfile.File) ([]*Policy, yamlfile.Problems) {
	return l.parse(now, files, nil)
}

// HashedFiles is the result of [Loader.HashSecrets].
type HashedFiles struct {
	// Files have the same effect as the original ones, under the same hash key.
	Files []yamlfile.File
	// Policies are parsed from the original files.
	Policies []*Policy
	// InClear names the columns whose secrets could not be replaced, because a policy needs their text.
	InClear []string
}

// HashSecrets parses files that are in one directory, and replaces the secret keys in their tables
// with hashes. Such a table loses its comments, which may be disabled rows. hashKey is the
// cluster's hash key, or nil.
func (l *Loader) HashSecrets(now time.Time, files []yamlfile.File, hashKey []byte) (HashedFiles, yamlfile.Problems) {
	uses := map[string][]table.ColumnUse{}
	policies, problems := l.parse(now, files, uses)
	if problems.Err() {
		return HashedFiles{}, problems
	}
	result := HashedFiles{Policies: policies}
	for _, f := range files {
		src, inClear := table.HashFile(uses[filepath.Base(f.Name)], hashKey)
		if src != nil {
			f.Src = src
		}
		result.Files = append(result.Files, f)
		for _, column := range inClear {
			result.InClear = append(result.InClear, fmt.Sprintf("column %s of %s", yamlfile.Quote(column), f.Name))
		}
	}
	return result, problems
}

// ParseAll parses several policy files and the tables they refer to, like [ParseAt]. Policy names
// must be unique, because the name is part of every counter's identity. Problems are returned in
// file order. If there is an error, the policies are nil.
func ParseAll(now time.Time, files []yamlfile.File) ([]*Policy, yamlfile.Problems) {
	return new(Loader).ParseAll(now, files)
}

// Load reads the policy files at paths and parses them with [ParseAll]. An unreadable file is
// reported as a problem.
func Load(now time.Time, paths ...string) ([]*Policy, yamlfile.Problems) {
	files, unread := ReadFiles(paths...)
	policies, ps := ParseAll(now, files)
	ps = append(unread, ps...)
	if ps.Err() {
		return nil, ps
	}
	return policies, ps
}

// parse implements ParseAll. If uses is not nil, it records there how the policies use their tables.
func (l *Loader) parse(now time.Time, files []yamlfile.File, uses map[string][]table.ColumnUse) ([]*Policy, yamlfile.Problems) {
	budget := &tablefile.Budget{Max: l.MaxBytes}
	defer func() {
		if budget.Exceeded && l.Refused != nil {
			l.Refused()
		}
	}()
	// SplitFiles parses some files, one at a time, so each of them must fit the budget.
	for _, f := range files {
		if mayNameTables(f) {
			if problems := reserveForPolicy(budget, f); problems != nil {
				return nil, problems
			}
			budget.Used = 0
		}
	}
	var all yamlfile.Problems
	var policies []*Policy
	files, tables := SplitFiles(files)
	for _, f := range files {
		before := budget.Used
		if problems := reserveForPolicy(budget, f); problems != nil {
			return nil, append(all, problems...)
		}
		d := newParser(now, f.Name, tables...)
		d.TableOptions = table.Options{Budget: budget, Earlier: l.Earlier, OnDemand: l.OnDemand}
		problems := d.read(f.Src)
		if d.policyNameAt != nil {
			d.reportDuplicate(policies)
			policies = append(policies, d.p)
			if len(d.Problems) > len(problems) {
				problems = d.Finish()
			}
		}
		all = append(all, problems...)
		if uses != nil {
			d.ColumnUses(uses) // these keep the parsed tables in memory
		} else {
			budget.Used = before + d.p.bytes
		}
	}
	if all.Err() {
		return nil, all
	}
	return policies, all
}

func reserveForPolicy(budget *tablefile.Budget, f yamlfile.File) yamlfile.Problems {
	if len(f.Src) > yamlfile.MaxFile { // rejected without being parsed
		return nil
	}
	if err := budget.Take(tablefile.YAMLBytes(string(f.Src))); err != nil {
		return yamlfile.Problems{{File: f.Name, Message: err.Error()}}
	}
	return nil
}

// reportDuplicate reports an error if an earlier policy has the same name or domain.
func (d *parser) reportDuplicate(earlier []*Policy) {
	p := d.p
	if i := slices.IndexFunc(earlier, func(o *Policy) bool { return o.Name == p.Name }); i >= 0 {
		d.Errorf(d.policyNameAt, "", "policy %s is already defined at %s:%d", yamlfile.Quote(p.Name), earlier[i].File, earlier[i].Line)
	}
	if i := slices.IndexFunc(earlier, func(o *Policy) bool { return o.Name != p.Name && o.Domain() == p.Domain() }); i >= 0 {
		d.Errorf(cmp.Or(d.domainAt, d.policyNameAt), "", "domain %s is already used by the policy at %s:%d",
			yamlfile.Quote(p.Domain()), earlier[i].File, earlier[i].Line)
	}
}

// compiledPerByte is about how much memory a compiled policy takes for each byte of its file.
const compiledPerByte = 20

// Bytes estimates the memory that the policy and its tables take.
func (p *Policy) Bytes() int64 { return p.bytes }
