package serve

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/cmd/stint/internal/cli"
	"github.com/stint-limiter/stint/cmd/stint/internal/exit"
	"github.com/stint-limiter/stint/node/server"
	"github.com/stint-limiter/stint/transport"
)

// validateConfig implements --validate. Its exit codes are those of a node that does not start.
func (f *serveFlags) validateConfig(out io.Writer) error {
	if err := errors.Join(f.checkReloadInterval(), f.completeConfig()); err != nil {
		return err
	}
	if f.secretFile != "" {
		f.Secret = []byte("stands in for the cluster secret") // other settings require one
	}
	policies, err := server.Validate(f.Config)
	if invalid, ok := errors.AsType[*server.PolicyError](err); ok {
		_ = invalid.Problems.WriteText(os.Stderr) // if that fails, so does the error below
		return exit.Failed.With(errors.New("the policy has errors"))
	}
	if err != nil {
		return startError(err)
	}
	_, err = fmt.Fprintln(out, strings.Join(append([]string{"the settings and policies are valid"}, f.notes(policies)...), "\n  note: "))
	return err
}

// notes says what follows from the flags, where the operator may have to act. policies names those of the files.
func (f *serveFlags) notes(policies []string) (notes []string) {
	isOpen := func(bind string) bool { return !f.Insecure && !cli.IsLoopback(strings.Trim(bind, "[]")) }
	failsClosed := f.FailureMode == transport.Deny
	data, unknownDefault := f.dataNote(), f.unknownDefaultNote(policies)
	for _, note := range []struct {
		applies bool
		text    string
	}{
		{
			isOpen(cmp.Or(f.GossipBind, f.Bind)) && f.secretFile == "" && f.TokenFile == "",
			"without --secret-file, only nodes on this host can join",
		},
		{
			isOpen(cmp.Or(f.ChecksBind, f.Bind)) && f.TokenFile == "" && f.TLSClientCA == "",
			"without --token-file, only this host can send checks",
		},
		{
			isOpen(f.AdminBind) && f.TokenFile == "" && f.TLSClientCA == "",
			"without --token-file, the admin port serves other hosts only /livez, /readyz and /metrics",
		},
		{data != "", data},
		{
			f.LeaveTimeout == 0 && f.Proxy != nil,
			"without --leave-timeout, a stop waits up to 10 minutes for forwarded requests",
		},
		{
			f.LeaveTimeout == 0 && f.Proxy == nil && f.GRPC,
			"without --leave-timeout, a stop waits up to 10 minutes for the requests of Envoy's ext_proc, if you use it",
		},
		{
			failsClosed && f.OnSplit == transport.SplitDefault,
			"without --on-split, --failure-mode deny also denies on the minority side of a network partition",
		},
		{
			failsClosed && f.OnFull == transport.ByDefault,
			"without --on-full, --failure-mode deny also denies new keys when memory is full",
		},
		{
			len(f.Policies) > 1 && len(f.DefaultPolicies) == 0 && f.Proxy == nil,
			"without --default-policy, /v1/auth, /v1/check and ext_authz reject requests that name none of the policies",
		},
		{unknownDefault != "", unknownDefault},
	} {
		if note.applies {
			notes = append(notes, note.text)
		}
	}
	return notes
}

// unknownDefaultNote names the default policies that no file has, or returns "". That is no error, because a push may bring them.
func (f *serveFlags) unknownDefaultNote(policies []string) string {
	unknown := slices.DeleteFunc(slices.Clone(f.DefaultPolicies), func(name string) bool { return slices.Contains(policies, name) })
	if len(unknown) == 0 {
		return ""
	}
	return fmt.Sprintf("--default-policy names %s, which limits nothing unless it is pushed; the policies of this node's files are: %s",
		strings.Join(unknown, " and "), cmp.Or(strings.Join(policies, ", "), "none"))
}

// dataNote says where a node without --data keeps its state. It returns "" if the operator has chosen.
func (f *serveFlags) dataNote() string {
	switch dir := f.namedData(f.Log); {
	case f.data != "" || dir == dataOff:
		return ""
	case dir != "":
		return "without --data, the node keeps its state in " + dir
	}
	found, err := f.findProjectData(f.Log)
	if err != nil {
		return fmt.Sprintf("without --data, the node keeps its state only in memory, and health warns of that (%v)", err)
	}
	return "without --data, a node that this user starts keeps its state in " + found.dir
}
