package policyset

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/transport/policy"
)

// Whoever may push a policy need not have access to the node's files. This file limits those that a new push
// may name. A push that a node has accepted or stored is not checked again.

// A namedFile is a file that a node reads because a policy names it.
type namedFile struct {
	key     string // in the policy, such as secret_file
	written string // the path as the policy has it
	path    string // the path that the node opens
}

// filesNamedBy lists a policy's files. A relative token_file starts at tokenDirectory.
func filesNamedBy(p *policy.Policy, tokenDirectory string) (files []namedFile) {
	add := func(key, written, path string) {
		if written != "" {
			files = append(files, namedFile{key, written, path})
		}
	}
	for _, issuer := range p.Issuers() {
		add("secret_file", issuer.SecretFile, p.SecretPath(issuer.SecretFile))
	}
	for _, webhook := range p.Notify() {
		add("secret_file", webhook.SecretFile, p.SecretPath(webhook.SecretFile))
	}
	for _, t := range policy.TablesOf(p) {
		if t.Origin == nil {
			continue
		}
		path := t.Origin.TokenFile
		if tokenDirectory != "" && !filepath.IsAbs(path) {
			path = filepath.Join(tokenDirectory, path)
		}
		add("token_file", t.Origin.TokenFile, path)
	}
	return files
}

// Directory returns where a relative token_file or secret_file of a pushed policy starts.
func (s *Set) Directory() string {
	if len(s.paths) == 0 {
		return ""
	}
	return filepath.Dir(s.paths[0])
}

// checkNamedFiles returns an error if a push names a file that it may not use. The error is the same
// for a missing file, so that it reveals nothing about the node's disk. The caller holds s.mu.
func (s *Set) checkNamedFiles(pushed []*policy.Policy) error {
	for _, p := range pushed {
		for _, file := range filesNamedBy(p, s.Directory()) {
			if !s.isOffered(file) || !isRegular(file.path) || (s.HasCredentials != nil && s.HasCredentials(file.path)) {
				return fmt.Errorf("policy %s: %s %s is missing, or not available to pushed policies: on every node, put it in the directory "+
					"of --policy, or name it in a local policy; it must not have the node's own secret, tokens or keys", p.Name, file.key, file.written)
			}
		}
	}
	return nil
}

// isOffered reports whether a file is beside a local policy, or one names it. It does not look at the disk.
func (s *Set) isOffered(file namedFile) bool {
	var named []string
	for _, p := range s.own {
		for _, own := range filesNamedBy(p, filepath.Dir(p.File)) {
			named = append(named, own.path)
		}
	}
	if slices.Contains(named, file.path) {
		return true
	}
	// After a symbolic link, ".." leads elsewhere than the text says.
	if slices.Contains(strings.Split(filepath.ToSlash(file.written), "/"), "..") {
		return false
	}
	path := absolute(file.path)
	isSame := func(own string) bool { return absolute(own) == path }
	isBeside := func(policyPath string) bool { return filepath.Dir(absolute(policyPath)) == filepath.Dir(path) }
	return slices.ContainsFunc(named, isSame) || slices.ContainsFunc(s.paths, isBeside)
}

func absolute(path string) string {
	if abs, err := filepath.Abs(path); err == nil {
		return abs
	}
	return path
}

func isRegular(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular()
}
