package pushes

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/stint-limiter/stint/node/internal/state/replica"
)

// The kinds of records that this release writes.
const (
	headKind     = "push-head"     // one for each policy
	versionKind  = "push-version"  // one for each policy and step
	fileKind     = "push-file"     // one for each content
	conflictKind = "push-conflict" // see conflicts.go
)

// Kinds returns the kinds of records that the log reads.
func (l *Log) Kinds() []*replica.Kind {
	return []*replica.Kind{
		{Name: headKind, Decode: replica.JSON[head], Merge: replica.Latest, Effect: replica.SetsLimits, Index: l},
		{Name: versionKind, Decode: decodeVersion, Merge: replica.Earliest, Effect: replica.Supports, Index: l},
		{Name: fileKind, Decode: decodeFile, Merge: replica.Earliest, Effect: replica.Supports, HasFiles: true, Index: l},
		{Name: conflictKind, Decode: replica.JSON[conflict], Merge: replica.Latest, Effect: replica.Supports, Index: l},
		{Name: combinedKind, Decode: decodeCombined, Merge: replica.Latest, Effect: replica.SetsLimits, HasFiles: true, Index: l},
		{Name: slotKind, Decode: decodeSlot, Merge: replica.Latest, Effect: replica.Supports, HasFiles: true, Index: l},
	}
}

// IsRecord reports whether a record is of one of those kinds.
func IsRecord(e *replica.Entry) bool {
	return strings.HasPrefix(e.Kind, "push-") || e.Kind == combinedKind || e.Kind == slotKind
}

// IsPush reports whether a record is one that activates policies.
func IsPush(v replica.Value) bool {
	kind := v.Meta().Kind
	return kind == headKind || kind == combinedKind
}

// A head points to the present version of its Policy.
//
// The head of a version that has the state OwnFiles sets no limit, so it is a tombstone. It is kept forever, because it
// may hide a part of the combined record.
type head struct {
	replica.Header
	// To is nil in a tombstone that a merge of two sides has left. Such a head counts as none.
	To *target `json:"to,omitempty"`
	// LastPush is the highest number that any push had at the time.
	LastPush int64 `json:"push,omitempty"`
}

// A target names a version, and describes it to a node that does not have it.
type target struct {
	Step     Step   `json:"step"`
	State    State  `json:"state,omitempty"`
	Push     int64  `json:"push,omitempty"`
	Restores *int64 `json:"restores,omitempty"`
	Content  uint64 `json:"content,omitempty"` // see contentOf
}

func newHead(v *Version, lastPush int64) *head {
	h := &head{Kind: headKind, Key: "head", Policy: v.Policy, Author: v.Author, Reason: v.Reason, LastPush: lastPush}
	h.To = &target{Step: v.Step, State: v.State, Push: v.Push, Restores: v.Restores, Content: contentOf(v.Files)}
	h.Removed, h.Kept = v.State == OwnFiles, replica.Forever
	return h
}

// contentOf hashes the names and the contents of some files.
func contentOf(files []FileRef) uint64 {
	var text []byte
	for _, f := range files {
		text = fmt.Appendf(text, "%q %s\n", f.Name, f.Sum)
	}
	return replica.Hash(text)
}

// Describe implements replica.Rule.
func (h *head) Describe() string {
	switch {
	case h.To == nil || h.To.State == OwnFiles:
		return byAuthor("the nodes' own files for "+h.Policy, h.Author)
	case h.To.State == Removed:
		return byAuthor("the removal of the policy "+h.Policy, h.Author)
	}
	return byAuthor(fmt.Sprint("push ", h.To.Push), h.Author)
}

func byAuthor(what, author string) string {
	if author == "" {
		return what
	}
	return what + " by " + author
}

// SetsSameAs implements replica.Rule.
func (h *head) SetsSameAs(v replica.Value) bool {
	other := v.(*head)
	return h.To != nil && other.To != nil && h.To.State == other.To.State && h.To.Content == other.To.Content
}

// LogEntry implements replica.Loggable.
func (h *head) LogEntry() (message string, args []any) {
	switch {
	case h.To == nil || h.To.State == OwnFiles:
		message = "push" // the log adds that it is removed
	case h.To.State == Removed:
		message = "policy removed"
	default:
		message, args = "push", []any{"push", h.To.Push}
	}
	if h.To != nil && h.To.Restores != nil {
		args = append(args, "restores", *h.To.Restores)
	}
	return message, args
}

// quiet keeps a record out of the log, which has its head.
type quiet struct{}

// LogEntry implements replica.Loggable.
func (quiet) LogEntry() (message string, args []any) { return "", nil }

type versionRecord struct {
	replica.Header
	quiet
	Version Version `json:"version"`
}

func newVersionRecord(v *Version) *versionRecord {
	return &versionRecord{Kind: versionKind, Key: v.Step.key(), Policy: v.Policy, Version: *v}
}

func decodeVersion(raw []byte) (replica.Value, error) {
	r := new(versionRecord)
	if err := json.Unmarshal(raw, r); err != nil {
		return nil, err
	}
	if r.Version.State == Pushed && len(r.Version.Files) == 0 {
		return nil, errors.New("a pushed version without files")
	}
	return r, nil
}

// A fileRecord has a file's content. Its key is FileRef.Sum, so versions with the same file share one record.
type fileRecord struct {
	replica.Header
	quiet
	Gzip []byte `json:"gzip"`
}

// A storedFile is a decoded fileRecord. Only its encoding has the content, until that is needed.
type storedFile struct {
	replica.Header
	quiet
	content *content
}

func decodeFile(raw []byte) (replica.Value, error) {
	f := new(storedFile)
	f.content = &content{load: func() ([]byte, error) {
		var r fileRecord
		if err := json.Unmarshal(raw, &r); err != nil {
			return nil, err
		}
		return decompress(r.Gzip, MaxPolicies)
	}}
	return f, json.Unmarshal(raw, &f.Header)
}

// Bytes implements replica.Sizer.
func (f *storedFile) Bytes() int64 { return int64(len(f.Key)) }
