package transport

import "fmt"

// This file converts Mode and OnSplit to and from their names in flags, files and policies.

// String returns "allow" or "deny", or "" for ByDefault.
func (m Mode) String() string {
	switch m {
	case Allow:
		return "allow"
	case Deny:
		return "deny"
	}
	return ""
}

// ParseMode parses "allow" or "deny".
func ParseMode(s string) (Mode, error) {
	switch s {
	case "allow":
		return Allow, nil
	case "deny":
		return Deny, nil
	}
	return ByDefault, fmt.Errorf("unknown failure mode %q; known: allow, deny", s)
}

// Allows reports whether m fails open. ByDefault does, as in Envoy.
func (m Mode) Allows() bool { return m != Deny }

// String returns "full", "share" or "deny", or "" for SplitDefault.
func (o OnSplit) String() string {
	switch o {
	case SplitFull:
		return "full"
	case SplitShare:
		return "share"
	case SplitDeny:
		return "deny"
	}
	return ""
}

// ParseOnSplit parses "full", "share" or "deny".
func ParseOnSplit(s string) (OnSplit, error) {
	switch s {
	case "full":
		return SplitFull, nil
	case "share":
		return SplitShare, nil
	case "deny":
		return SplitDeny, nil
	}
	return SplitDefault, fmt.Errorf("unknown on_split %q; known: full, share, deny", s)
}
