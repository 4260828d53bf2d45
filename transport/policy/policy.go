package policy

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy/internal/answer"
	"github.com/stint-limiter/stint/transport/policy/internal/callers"
	"github.com/stint-limiter/stint/transport/policy/internal/cost"
	"github.com/stint-limiter/stint/transport/policy/internal/envoyimport"
	"github.com/stint-limiter/stint/transport/policy/internal/pattern"
	"github.com/stint-limiter/stint/transport/policy/internal/request"
	"github.com/stint-limiter/stint/transport/policy/internal/yamlfile"
	"go.yaml.in/yaml/v4"
)

// A Policy is one policy file, checked and ready to run. Parse makes it. It never changes afterwards, so any goroutine may use it.
type Policy struct {
	Name string // a part of each bucket's identity
	File string // the file, for messages
	Line int    // the line of `name`

	who         callers.Config
	domain      string  // what Envoy calls the policy; "": its name
	rules       []*rule // in the order of the file
	denied      answer.Denied
	countDenied bool
	timeZone    bucket.TimeZone // where the days, weeks and months of limits begin
	// mode and onSplit are for rules that name none. The rules have them already.
	mode    transport.Mode
	onSplit transport.OnSplit
	notify  []Notification
	// quotaPage is a path that a door answers itself; "": none.
	quotaPage string
	exempt    []callers.Exemption

	ready
}

func (p *Policy) madeUp(a int) bool    { return p.who.Attributes[a].MadeUp }
func (p *Policy) isNetwork(a int) bool { return p.who.Attributes[a].IsNetwork() }

type rule struct {
	name      string
	at        *places
	index     int
	patterns  []pattern.Pattern
	otherwise bool // `match: otherwise`: for requests that no other rule matches
	// descriptor has the entries of the descriptors that the rule is for; nil: it is for requests.
	descriptor []callers.DescriptorPart
	replaces   []string // the rules that do not count beside this one
	envoyName  string   // what Envoy calls the limit; "": it has no name there
	when       []callers.Condition
	exempt     []callers.Exemption
	keys       []callers.Key       // none: the rule counts by the whole descriptor
	limits     []transport.Limit   // with scope, shadow and count_denied
	quota      *quota              // nil: no limit comes with the request
	unlimited  bool                // `limits: unlimited`: what it matches is exempt from the whole policy
	blocked    bool                // `limits: blocked`: nothing that it matches passes
	lockout    bucket.Lockout      // how long a caller is out that exceeds the limits
	distinct   callers.Alternative // the attribute whose different values a limit counts; without parts: none does
	cost       cost.Cost
	outcomes   cost.Outcomes // the answers that count
	overrides  []override
	shadow     bool
	shared     bool // the limits count together with those of requests
	mode       transport.Mode
	onSplit    transport.OnSplit
	denied     *answer.Denied // combined with the policy's; nil: the policy's alone
	delay      time.Duration  // how long a request may wait for its place; 0: it is denied at once
	tally      tally

	// These are for running (finish).
	alternatives []callers.Alternative
	exact        []*override    // the most exact ones first
	settling     *cost.Settling // nil: the cost is known beforehand
	allowances   [2]*combination
}

// places has the nodes of a rule's parts in the file. They are forgotten when the file is read.
type places struct {
	name, descriptor              *yaml.Node
	match, replaces, keys, limits []*yaml.Node // in the order of the rule's; nil: the rule has none
}

// An override replaces a rule's limits for one caller.
type override struct {
	match      []callers.Condition
	limits     []transport.Limit // none: the caller is free
	until      time.Time         // zero: it never ends
	allowances [2]*combination
}

// ParseAll reads several files as ParseAt does, with the tables that policies name. No two policies may have the same name: it is a part of each bucket's
// identity. The problems are in the order of the files. If there is an error, the policies are nil.
func ParseAll(now time.Time, files []File) ([]*Policy, Problems) {
	var all Problems
	var policies []*Policy
	files, tables := policiesAndTables(files)
	for _, f := range files {
		d := newReader(now, f.Name, tables...)
		ps := d.read(f.Src)
		if p := d.p; d.policyNameAt != nil {
			if i := slices.IndexFunc(policies, func(o *Policy) bool { return o.Name == p.Name }); i >= 0 {
				d.Errorf(d.policyNameAt, "", "policy %s is already in %s:%d", yamlfile.Quote(p.Name), policies[i].File, policies[i].Line)
			}
			if i := slices.IndexFunc(policies, func(o *Policy) bool { return o.Name != p.Name && o.Domain() == p.Domain() }); i >= 0 {
				d.Errorf(cmp.Or(d.domainAt, d.policyNameAt), "", "domain %s is already that of %s:%d", yamlfile.Quote(p.Domain()), policies[i].File, policies[i].Line)
			}
			if policies = append(policies, p); len(d.Problems) > len(ps) {
				ps = d.Finish()
			}
		}
		all = append(all, ps...)
	}
	if all.Err() {
		return nil, all
	}
	return policies, all
}

// Load reads the policy files at these paths, as ParseAll does. A file that cannot be read is a problem.
func Load(now time.Time, paths ...string) ([]*Policy, Problems) {
	files, unread := ReadFiles(paths...)
	policies, ps := ParseAll(now, files)
	if ps = append(unread, ps...); ps.Err() {
		return nil, ps
	}
	return policies, ps
}

// policiesAndTables sorts files. A table is a file that another one names. All others must be policies, because a node that skips one lacks its limits.
func policiesAndTables(files []File) (policies, tables []File) {
	var named []string
	for _, f := range files {
		named = append(named, tablesOf(f)...)
	}
	for _, f := range files {
		if slices.Contains(named, f.Name) && tablesOf(f) == nil {
			tables = append(tables, f)
		} else {
			policies = append(policies, f)
		}
	}
	return policies, tables
}

// tablesOf returns the paths of the tables that a file names.
func tablesOf(f File) (paths []string) {
	d, none := yamlfile.Decoder{File: f.Name}, new(yaml.Node)
	names := cmp.Or(yamlfile.ValueOf(cmp.Or(d.Open(f.Src, "policy"), none), "tables"), none)
	for i := 1; i < len(names.Content); i += 2 {
		paths = append(paths, filepath.Join(filepath.Dir(f.Name), filepath.Base(names.Content[i].Value)))
	}
	return paths
}

// WithTables adds the tables that policies name, from the files beside them. ParseAll reports those that are missing.
func WithTables(policies []File) []File {
	files := slices.Clone(policies)
	for _, f := range policies {
		for _, path := range tablesOf(f) {
			src, err := readFile(path, callers.MaxTable)
			if err == nil && !slices.ContainsFunc(files, func(f File) bool { return f.Name == path }) {
				files = append(files, File{Name: path, Src: src})
			}
		}
	}
	return files
}

// ReadFiles reads the files at these paths, as UTF-8, and checks nothing. A file that cannot be read is a problem. The tables that they name follow them.
func ReadFiles(paths ...string) (files []File, unread Problems) {
	for _, path := range paths {
		src, err := readFile(path, MaxFile)
		if err != nil {
			unread = append(unread, Problem{File: path, Message: fmt.Sprintf("cannot read the policy: %v", errors.Unwrap(err)), Hint: "is the path right?"})
			continue
		}
		files = append(files, File{Name: path, Src: UTF8(src)})
	}
	return WithTables(files), unread
}

// readFile reads at most one byte more than most. So a larger file is refused, whatever size the system reports.
func readFile(path string, most int64) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, most+1))
}

// ImportEnvoy turns the configuration of one domain of envoyproxy/ratelimit into a policy file for descriptors, or for the requests of routes if Envoy's own
// configuration is among the files. The problems say what it cannot carry over, and what to do. If there is an error, the policy is nil.
func ImportEnvoy(files []File) ([]byte, Problems) {
	return envoyimport.Envoy(files, func(policy []byte) Problems { _, ps := Parse("the policy", policy); return ps })
}

type (
	// A File has the name and the content of a policy file.
	File = yamlfile.File
	// A Problem is a mistake in a policy file, or something worth knowing about it.
	Problem = yamlfile.Problem
	// Problems are the result of Parse about a file, in the order of the file.
	Problems = yamlfile.Problems
	// A Severity says what a problem means for its file.
	Severity = yamlfile.Severity

	// A Request is what a door knows about the request that it was asked about.
	Request = request.Request
	// An Entry is one entry of a descriptor.
	Entry = request.Entry
	// A Stream is the body of a request that may still be on its way.
	Stream = request.Stream
	// A WatchedStream is a Stream of which a policy may read only the beginning, if all that its rules need is there.
	WatchedStream = request.WatchedStream
	// A WholeBody is a Stream that has arrived.
	WholeBody = request.WholeBody

	// An Answer is what the policy sends for a decided plan.
	Answer = answer.Answer
	// A Header is one header of an answer.
	Header = answer.Header
)

const (
	Error   = yamlfile.Error
	Warning = yamlfile.Warning
	Note    = yamlfile.Note

	// These are limits on a policy file.
	MaxFile       = yamlfile.MaxFile
	MaxRules      = yamlfile.MaxRules
	MaxPatterns   = yamlfile.MaxPatterns
	MaxRuleLimits = yamlfile.MaxRuleLimits
	MaxAliases    = yamlfile.MaxAliases
	MaxDepth      = yamlfile.MaxDepth
	MaxDescriptor = callers.MaxDescriptor
	MaxTemplate   = answer.MaxTemplate

	DefaultMaxBody = request.DefaultMaxBody
	MaxBody        = request.MaxBody
)

var (
	// CutBody is a Stream of which the door has only the beginning.
	CutBody = request.CutBody
	// ErrContradiction says that the rest of a body has another value for a field than its beginning, or is no JSON.
	ErrContradiction = request.ErrContradiction
)

// OfDescriptor returns a request that is known by its descriptor. The entries `method`, `path` and `host` are those of the request.
func OfDescriptor(entries []Entry) Request { return request.OfDescriptor(entries) }

// IsAddressList reports whether s is a list of addresses, as in X-Forwarded-For, and not one address.
func IsAddressList(s string) bool { return request.IsAddressList(s) }

// UTF8 returns a text in UTF-8 without a byte order mark. Some editors and shells of Windows save UTF-16.
func UTF8(text []byte) []byte { return yamlfile.UTF8(text) }
