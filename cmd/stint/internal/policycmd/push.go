package policycmd

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/stint-limiter/stint/cmd/stint/internal/cli"
	"github.com/stint-limiter/stint/cmd/stint/internal/exit"
	"github.com/stint-limiter/stint/cmd/stint/internal/nodeapi"
	"github.com/stint-limiter/stint/cmd/stint/internal/show"
	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
	"github.com/stint-limiter/stint/transport/sys/textfile"
)

// These commands push policies to all nodes. See docs/guides/policy-commands.md#pushing-a-policy.

func newPolicyPush() *cobra.Command {
	var p adminapi.Push
	var ownFiles bool
	cmd := &cobra.Command{
		Use:   "push FILE...",
		Short: "Activate policy files on all nodes",
		Long: `Validate policy files and activate them on all nodes. Each replaces the policy of the same
name, and all others stay. Every node validates them first. If any node rejects them, nothing changes.
The command prints the rules that change, the counters that restart, and the overrides and blocks
that match nothing afterward. "stint policy rollback" goes back.

Exit status:
  0  the policies are active
  1  the files were rejected, or a concurrent push won
  2  usage error, or the token has the wrong role
  3  the node is unreachable or refused the request`,
		Example: `  stint policy push shop.yaml web.yaml --reason "new prices"

  # See what would change
  stint policy push shop.yaml web.yaml --dry-run

  # Rename the policy shop
  stint policy push store.yaml --remove shop

  # Return to the file of shop that each node was started with
  stint policy push --own-files shop`,
		RunE: func(cmd *cobra.Command, args []string) error {
			p.Author = nodeapi.AuthorOr(p.Author)
			w := cmd.OutOrStdout()
			switch {
			case ownFiles && (len(p.Remove) > 0 || slices.ContainsFunc(args, func(arg string) bool { return strings.ContainsAny(arg, "./") })):
				return errors.New("--own-files takes the names of policies, and cannot be combined with files or --remove")
			case ownFiles:
				p.Policies = args
				return sendPush(w, &p, http.MethodDelete, func(r *adminapi.Pushed) string { return "all nodes use their own policy files" + forPolicies(r) })
			case len(args) == 0:
				return errors.New("specify the policy files to push, or --own-files")
			}
			names, err := readPush(w, &p, args)
			if err != nil {
				return err
			}
			return sendPush(w, &p, http.MethodPut, func(r *adminapi.Pushed) string {
				return fmt.Sprintf("push %d is active: %s", r.Push, strings.Join(names, ", "))
			})
		},
	}
	nodeapi.ChangeFlags(cmd, &p.Reason, &p.Author)
	cmd.Flags().BoolVar(&p.AcceptShrink, "accept-shrink", false, "Push the files even if a table has lost many of its rows.")
	cmd.Flags().BoolVar(&p.DryRun, "dry-run", false, dryRunHelp)
	cmd.Flags().BoolVar(&ownFiles, "own-files", false,
		"Make the named policies follow each node's own --policy files again. Without names, all active policies must be of one push.")
	cmd.Flags().StringSliceVar(&p.Remove, "remove", nil, "`POLICY` Remove this policy in the same step, as for a rename. Repeatable.")
	return cmd
}

func newPolicyRemove() *cobra.Command {
	var p adminapi.Push
	cmd := &cobra.Command{
		Use:   "remove POLICY...",
		Short: "Remove policies from all nodes",
		Long: `Remove policies from all nodes, also from those whose own files have them. A proxy must keep one of
the policies that it was given. "stint policy rollback POLICY" brings a policy back. To rename one,
run "stint policy push FILE --remove POLICY".

Exit status:
  0  the policies are removed
  1  a proxy needs them, or a concurrent push won
  2  usage error, or the token has the wrong role
  3  the node is unreachable or refused the request`,
		Example: `  stint policy remove cms --reason "shut down"`,
		Args:    cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			p.Author, p.Remove = nodeapi.AuthorOr(p.Author), args
			return sendPush(cmd.OutOrStdout(), &p, http.MethodPut, func(r *adminapi.Pushed) string { return "removed: " + strings.Join(r.Policies, ", ") })
		},
	}
	nodeapi.ChangeFlags(cmd, &p.Reason, &p.Author)
	cmd.Flags().BoolVar(&p.DryRun, "dry-run", false, dryRunHelp)
	return cmd
}

// forPolicies ends a confirmation with the changed policies.
func forPolicies(r *adminapi.Pushed) string {
	return show.If(len(r.Policies) > 0, " for "+show.Plain(strings.Join(r.Policies, ", ")))
}

// readPush reads and validates files, and returns the names of their policies. It prints errors and
// warnings as `stint policy check` does.
func readPush(w io.Writer, p *adminapi.Push, paths []string) (names []string, err error) {
	files, unread, err := readPolicyFiles(paths)
	if err != nil {
		return nil, err
	}
	size := 0
	for i, f := range files {
		files[i].Src = textfile.Decode(f.Src)
		size += len(filepath.Base(f.Name)) + len(files[i].Src)
	}
	if size > adminapi.MaxPolicies {
		return nil, fmt.Errorf("the policy files total %d bytes; the maximum is %d: %s", size, adminapi.MaxPolicies, adminapi.ShrinkAdvice)
	}
	policies, problems := policy.ParseAll(time.Now(), files)
	problems = append(unread, problems...)
	if problems.Err() {
		return nil, exit.Failed.With(problems.WriteText(w))
	}
	if err := problems.Of(yamlfile.Warning).WriteText(w); err != nil {
		return nil, err
	}
	for _, p := range policies {
		names = append(names, p.Name)
	}
	for i, f := range files {
		name := filepath.Base(f.Name)
		if i == 0 && paths[i] == "-" {
			name = names[i] + ".yaml"
		}
		p.Files = append(p.Files, adminapi.PolicyFile{Name: name, Text: string(f.Src)})
	}
	return names, nil
}

const dryRunHelp = "Validate on all nodes and show the effect, but change nothing."

// sendPush sends a change of policies, and prints its confirmation.
func sendPush(w io.Writer, p *adminapi.Push, method string, confirmation func(*adminapi.Pushed) string) error {
	response, err := replacePolicies(method, "/v1/policies", p, p.DryRun)
	if err != nil {
		return err
	}
	if !p.DryRun {
		fmt.Fprintln(w, confirmation(response))
	}
	writePushEffect(w, response, p.DryRun)
	return nil
}

func replacePolicies(method, path string, request any, isDryRun bool) (*adminapi.Pushed, error) {
	slow := time.AfterFunc(2*time.Second, func() { fmt.Fprintln(os.Stderr, "waiting for a node that has not responded yet") })
	defer slow.Stop()
	var response adminapi.Pushed
	if _, err := nodeapi.JSON(nodeapi.LongWait, method, path, request, &response); err != nil {
		if !isDryRun && nodeapi.MayHaveArrived(err) { // a repeated rollback would go two steps back
			return nil, nodeapi.Unavailable("the change may have been applied, so look at stint policy history before you repeat it: %w", err)
		}
		return nil, err
	}
	if response.Newer != "" {
		return nil, exit.Failed.With(fmt.Errorf("not applied: another operator changed the policies at the same time. "+
			"Now active: %s", show.Plain(response.Newer)))
	}
	return &response, nil
}

func writePushEffect(w io.Writer, response *adminapi.Pushed, isDryRun bool) {
	if isDryRun && len(response.Effect.Differences) == 0 {
		fmt.Fprintln(w, "these policies equal the active ones")
	}
	nodeapi.WriteEffect(w, &response.Effect, response.Note, response.Missed)
	if isDryRun {
		fmt.Fprintln(w, "nothing was changed")
	}
}

func newPolicyPushed() *cobra.Command {
	var out string
	cmd := &cobra.Command{
		Use:   "pushed [POLICY]",
		Short: "Show or download the active pushed policies",
		Example: `  stint policy pushed

  # Download the files of one policy, to edit them and push them again
  stint policy pushed shop --out restored`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			var last adminapi.LastPush
			response, err := nodeapi.JSON(nodeapi.LongWait, http.MethodGet, "/v1/policies", nil, &last)
			if err == nil && len(args) > 0 {
				err = keepOnly(&last, args[0])
			}
			w := cmd.OutOrStdout()
			switch {
			case err != nil:
			case nodeapi.AsJSON() && len(args) > 0:
				err = json.NewEncoder(w).Encode(last)
				w = cmd.ErrOrStderr()
			case nodeapi.AsJSON():
				err = nodeapi.PrintJSON(w, response)
				w = cmd.ErrOrStderr() // standard output has only JSON
			default:
				writePush(&last, w)
			}
			if err != nil || out == "" {
				return err
			}
			return savePush(&last, w, out)
		},
	}
	nodeapi.AdminFlags(cmd)
	nodeapi.JSONFlag(cmd, ", including the files")
	cmd.Flags().StringVar(&out, "out", "", "`DIR` Write the policy files to this directory, readable only by you. Existing files are not overwritten.")
	return cmd
}

// keepOnly drops all but one policy and its files.
func keepOnly(l *adminapi.LastPush, name string) error {
	l.Policies = slices.DeleteFunc(l.Policies, func(p adminapi.ActivePolicy) bool { return p.Name != name || p.Files == nil })
	if len(l.Policies) == 0 {
		return exit.Failed.With(fmt.Errorf("the policy %q has no push of its own; leave out its name to get all pushed files", name))
	}
	l.Files = slices.DeleteFunc(l.Files, func(f adminapi.PolicyFile) bool { return !slices.Contains(l.Policies[0].Files, f.Name) })
	for i, f := range l.Files {
		l.Files[i].Name = path.Base(f.Name)
	}
	return nil
}

// writePush prints each push that has an active policy.
func writePush(l *adminapi.LastPush, w io.Writer) {
	var pushes []adminapi.ActivePolicy
	for _, p := range l.Policies {
		if i := slices.IndexFunc(pushes, func(other adminapi.ActivePolicy) bool { return other.Since == p.Since }); i >= 0 {
			pushes[i].Files = slices.Concat(pushes[i].Files, p.Files)
		} else if p.Files != nil {
			pushes = append(pushes, p)
		}
	}
	if pushes == nil {
		whole := adminapi.ActivePolicy{Push: l.Push, Since: l.Since, Author: l.Author, Reason: l.Reason}
		for _, f := range l.Files {
			whole.Files = append(whole.Files, f.Name)
		}
		pushes = append(pushes, whole)
	}
	for _, p := range pushes {
		if p.Push > 0 {
			fmt.Fprintf(w, "push %d is active: %s\n", p.Push, show.Plain(strings.Join(p.Files, ", ")))
		} else {
			fmt.Fprintln(w, "the nodes use their own policy files")
		}
		if p.Since > 0 { // otherwise nothing was ever pushed
			fmt.Fprintf(w, "since %s, by %s%s\n",
				show.Timestamp(p.Since), show.Plain(cmp.Or(p.Author, "?")), show.If(p.Reason != "", ": "+show.Plain(p.Reason)))
		}
	}
}

// savePush writes the files into a directory. It overwrites no file. They may have secrets, such as a webhook's URL.
func savePush(l *adminapi.LastPush, w io.Writer, dir string) error {
	if l.Push == 0 {
		return exit.Failed.With(errors.New("no files written: there are no pushed policies"))
	}
	for _, f := range l.Files {
		if !filepath.IsLocal(f.Name) {
			return exit.Failed.With(fmt.Errorf("%q is not a valid file name", f.Name))
		}
		file := filepath.Join(dir, f.Name) // policies whose files have the same name are in directories
		if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
			return exit.Failed.With(err)
		}
		if err := cli.WriteNew(file, f.Text); err != nil {
			return exit.Failed.With(err)
		}
		fmt.Fprintln(w, "written:", file)
	}
	return nil
}
