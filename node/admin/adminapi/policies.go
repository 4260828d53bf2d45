package adminapi

import (
	"github.com/stint-limiter/stint/node/internal/state/pushes"
)

// MaxPolicies is the maximum total size of pushed policy files, including their names.
const MaxPolicies = pushes.MaxPolicies

// ShrinkAdvice says what to do about files that exceed it.
const ShrinkAdvice = pushes.ShrinkAdvice

// A Push is the body of a request that pushes policies or removes them.
type Push struct {
	Files  []PolicyFile `json:"files,omitempty" want:"a list of files, such as [{\"name\":\"shop.yaml\",\"text\":\"name: shop\"}]"`
	Reason string       `json:"reason,omitempty" want:"a string, such as \"launch day\""`
	Author string       `json:"author,omitempty" want:"a name, such as \"ann\""`
	// Remove names policies to remove. A rename is a push that removes the old name.
	Remove []string `json:"remove,omitempty" want:"a list of policies, such as [\"shop\"]"`
	// Policies names those that a DELETE returns to the nodes' own files. Without it, they must be of one push.
	Policies []string `json:"policies,omitempty" want:"a list of policies, such as [\"shop\"]"`
	// AcceptShrink accepts tables that have lost many of their rows.
	AcceptShrink bool `json:"accept_shrink,omitempty" want:"true or false"`
	// DryRun validates the push and returns its effect, but changes nothing.
	DryRun bool `json:"dry_run,omitempty" want:"true or false"`
}

// A PolicyFile is one of the files that operators push.
type PolicyFile struct {
	Name string `json:"name"`
	Text string `json:"text"`
}

// Pushed is the response to a push or its removal.
type Pushed struct {
	Push   int64    `json:"push"`            // its number
	Missed []string `json:"missed"`          // nodes that did not respond
	Newer  string   `json:"newer,omitempty"` // a concurrent push by another operator, which is now active
	Note   string   `json:"note,omitempty"`  // the notes of Effect in one text
	Effect Effect   `json:"effect,omitzero"`
	// Policies names those that it changes.
	Policies []string `json:"policies,omitempty"`
	// Ended names those of them that no node has afterward.
	Ended []string `json:"ended,omitempty"`
	// Restores is set in the response to a rollback: the restored push, or 0 for the nodes' own files.
	Restores *int64 `json:"restores,omitempty"`
}

// A LastPush has the last change of policies, the active policies, and the files of all that are pushed.
type LastPush struct {
	Push   int64  `json:"push"` // its number; 0: the nodes use their own files
	Since  int64  `json:"since_ms,omitempty"`
	Author string `json:"author,omitempty"`
	Reason string `json:"reason,omitempty"`
	// Policies are those of the node that responds.
	Policies []ActivePolicy `json:"policies,omitzero"`
	Files    []PolicyFile   `json:"files"`
}

// An ActivePolicy is a policy that a node applies.
type ActivePolicy struct {
	Name string `json:"name"`
	Push int64  `json:"push"` // 0: it comes from the node's own files
	// DefaultFor has the traffic that gets the policy without naming it: proxy, middleware and gateways.
	DefaultFor []string `json:"default_for,omitempty"`
	// The rest describes its push.
	Since  int64    `json:"since_ms,omitempty"`
	Author string   `json:"author,omitempty"`
	Reason string   `json:"reason,omitempty"`
	Files  []string `json:"files,omitempty"` // names in LastPush.Files
}

// PushHistory is the response of /v1/policies/history. It has the latest change first, and is empty before the first.
type PushHistory struct {
	Pushes []PastPush `json:"pushes"`
}

// A PastPush is a push of one policy, its removal, or a time in which it followed the nodes' own files.
type PastPush struct {
	// Policy is "" for a stored push of all policies whose files the history lacks.
	Policy  string   `json:"policy,omitempty"`
	Active  bool     `json:"active,omitempty"`
	Removed bool     `json:"removed,omitempty"`
	Push    int64    `json:"push"`               // 0: the nodes' own files
	Since   int64    `json:"since_ms,omitempty"` // 0: before the first push
	Author  string   `json:"author,omitempty"`
	Reason  string   `json:"reason,omitempty"`
	Files   []string `json:"files,omitempty"`
	// Restores is set if this was a rollback, to that push.
	Restores *int64 `json:"restores,omitempty"`
	// DeniedBefore is the fraction of the requests that were denied in the minute before. It may be unknown.
	DeniedBefore *float64 `json:"denied_before,omitempty"`
	// ChangedRules has that fraction for each rule that the push has changed, by POLICY/RULE.
	ChangedRules map[string]float64 `json:"changed_rules,omitempty"`
	// Dropped says that the history had no room for the files.
	Dropped bool `json:"dropped,omitempty"`
}

// A Rollback is the body of a request that restores an earlier push.
type Rollback struct {
	// Policy is the one to roll back. Without it, the rollback is about all policies of one push.
	Policy string `json:"policy,omitempty" want:"the name of a policy, such as \"shop\""`
	// To is the number of that push. With 0, it is whatever preceded the active one.
	To int64 `json:"to,omitempty" want:"the number of a push, such as 7"`
	// IfSince refuses the rollback unless the active push has this since_ms.
	IfSince int64 `json:"if_since_ms,omitempty" want:"the since_ms of the active push"`
	// RestoreKeys also brings back the secret keys that have since been removed from a table.
	RestoreKeys bool   `json:"restore_keys,omitempty" want:"true or false"`
	DryRun      bool   `json:"dry_run,omitempty" want:"true or false"`
	Reason      string `json:"reason,omitempty" want:"a string, such as \"denies paying customers\""`
	Author      string `json:"author,omitempty" want:"a name, such as \"ann\""`
}
