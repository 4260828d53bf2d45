package operate

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/stint-limiter/stint/cmd/stint/internal/cli"
	"github.com/stint-limiter/stint/cmd/stint/internal/exit"
	"github.com/stint-limiter/stint/cmd/stint/internal/nodeapi"
	"github.com/stint-limiter/stint/cmd/stint/internal/show"
	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/transport/caller/codekey"
	"github.com/stint-limiter/stint/transport/policy"
)

// This file has the commands for overrides, blocks and resets. They work through any node.

// A change is the request that these commands send to the admin API. See docs/guides/overrides.md.
type change struct {
	adminapi.ChangeRequest
	duration string
	// sampledCallers is how many callers the node saw behind the key before the change, or 0.
	sampledCallers int
}

// command sets up cmd to send the change for KEY, or for KEY and LIMITs. done is the format of the
// confirmation, with %s for the key as the node writes it.
func (o *change) command(cmd *cobra.Command, method, path, done string) *cobra.Command {
	cmd.Args = cobra.ExactArgs(1)
	withLimits := strings.HasSuffix(cmd.Use, " LIMIT...")
	if withLimits {
		cmd.Args = cobra.MinimumNArgs(2)
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		o.Key = args[0]
		done := done
		if withLimits {
			o.Limits = args[1:]
			done += strings.Join(o.Limits, ", ")
		}
		return o.send(cmd.OutOrStdout(), method, path, done)
	}
	nodeapi.ChangeFlags(cmd, &o.Reason, &o.Author)
	return cmd
}

// parseFor returns the value of --for in milliseconds.
func parseFor(text string) (ms int64, err error) {
	d, err := adminapi.ParseDuration(text)
	if err != nil || d < time.Millisecond || d > adminapi.MaxFor {
		return 0, fmt.Errorf("--for %q: want a duration such as 30m, 24h or 7d, at most 3650d", text)
	}
	return d.Milliseconds(), nil
}

// withExpiryFlag adds --for.
func (o *change) withExpiryFlag(cmd *cobra.Command) *cobra.Command {
	cmd.Flags().StringVar(&o.duration, "for", "", "`DURATION` Expire after this time, such as 30m, 24h or 7d. What it replaces then applies again. (default: no expiry)")
	cmd.Flags().BoolVar(&o.OnTop, "on-top", false, "Has no effect, because a temporary change always goes on top.")
	cmd.Flag("on-top").Hidden = true // a script that blocks an attacker must not fail on it
	return cmd
}

// singleKeyHelp is the last paragraph in the help of commands whose KEY is one caller.
const singleKeyHelp = `

KEY identifies a caller, either as "stint top" shows it (user=42) or by its plain value: an IP
address, an API key, an email address or what a key function returns.`

// keyHelp is singleKeyHelp for commands that also take a group of callers.
const keyHelp = singleKeyHelp + ` A CIDR range
(203.0.113.0/24) or a wildcard (user=corp-*) matches many callers.`

func newOverride() *cobra.Command {
	cmd := cli.Parent(&cobra.Command{
		Use:   "override",
		Short: "Set, list and remove custom limits for a key",
		Long: `Manage overrides, which replace the limits of one key. A change reaches
all nodes within a second, and does not reset the key's counters.` + keyHelp,
		Example: `  stint override set user=42 10000/1h --for 24h --reason "launch day"
  stint override list
  stint override remove user=42`,
	})
	cli.AddCommands(cmd, "Commands", newOverrideSet(), newOverrideList(), newOverrideRemove())
	return cmd
}

func newOverrideSet() *cobra.Command {
	var o change
	cmd := o.withExpiryFlag(o.command(&cobra.Command{
		Use:   "set KEY LIMIT...",
		Short: "Override the limits of a key",
		Long: `Override the limits of a key. LIMIT is a rate, a number of concurrency slots, or "unlimited".
A rate replaces the limits that have the same window, and keeps their algorithm and their count. The
others stay. If the key has only one limit, the rate replaces that.
"unlimited" lifts all limits of the affected rules, including concurrency.

Without --rule, the override affects the rules that count by the key. It skips narrow rules, such as
a login limit beside a general one. If no rule counts by the key, it affects the key's direct checks,
which carry their own limits.

The command exits with 1 if another override wins over this one.` + keyHelp,
		Example: `  # Raise a limit for one day
  stint override set user=42 10000/1h --for 24h --reason "launch day"

  # Change the limit per minute, and keep the monthly quota
  stint override set user=42 9000/1m

  # Raise a limit that your code sends with its checks
  stint override set account:42 1000/1m --direct

  # Lift the general limits for an hour
  stint override set user=42 unlimited --for 1h

  # Change the concurrency limit of one rule, with no expiry
  stint override set everyone "50 concurrent" --rule running`,
	}, http.MethodPut, "/v1/overrides", "%s has "))
	keepOthers := cmd.Flags().Bool("keep-others", false, "Add a rate with a new window to the caller's other limits.")
	replaceAll := cmd.Flags().Bool("replace-all", false, "Replace all rate limits, also those with other windows.")
	cmd.Flags().BoolVar(&o.DespiteBlocks, "despite-blocks", false, "Exempt the key from blocks of its network or of a wildcard.")
	cmd.MarkFlagsMutuallyExclusive("keep-others", "replace-all")
	cmd.PreRun = func(cmd *cobra.Command, _ []string) {
		if *keepOthers || *replaceAll || cmd.Flag("keep-others").Changed {
			o.KeepOthers = keepOthers
		}
	}
	return withSelection(o.withReach(cmd, "override"), &o.Policy, &o.Rule)
}

func newOverrideRemove() *cobra.Command {
	var o change
	cmd := o.command(&cobra.Command{
		Use:   "remove KEY",
		Short: "Remove an override, restoring the policy's limits",
		Example: `  stint override remove user=42
  stint override remove user=42 --rule search`,
	}, http.MethodDelete, "/v1/overrides", "%s has the policy's limits again")
	cmd.Flags().BoolVar(&o.OnTop, "on-top", false, "Remove only the temporary override that ends first, and keep the others.")
	return withSelection(cmd, &o.Policy, &o.Rule)
}

func newBlock() *cobra.Command {
	var o change
	cmd := o.withExpiryFlag(o.command(&cobra.Command{
		Use:   "block KEY",
		Short: "Deny all requests from a key",
		Long: `Deny all requests from a key, including exempt requests and checks that send their
own limits. KEY can be any attribute of a policy, whether or not a rule counts by it. The block
reaches all nodes within a second. Blocked requests are not counted against limits. "stint override
list" shows the active blocks.` + keyHelp,
		Example: `  stint block 203.0.113.9 --for 1h --reason "credential stuffing"

  # Block a network
  stint block 203.0.113.0/24 --for 1h`,
	}, http.MethodPut, "/v1/blocks", "%s is blocked"))
	isDirect := cmd.Flags().Bool("direct", false, "Take a plain value only as the key of direct checks.")
	cmd.PreRun = func(*cobra.Command, []string) { o.Policy = show.If(*isDirect, adminapi.DirectPolicy) }
	return o.withReach(cmd, "block")
}

func newUnblock() *cobra.Command {
	var o change
	cmd := o.command(&cobra.Command{
		Use:   "unblock KEY",
		Short: "Remove a block or end a lockout",
		Long: `Remove the block of a key, and end its lockouts. What the key has spent stays spent:
"stint reset" clears that too.` + keyHelp,
		Example: `  stint unblock 203.0.113.9`,
	}, http.MethodDelete, "/v1/blocks", "%s is no longer blocked")
	cmd.Flags().StringSliceVar(&o.Limits, "limit", nil, "`LIMIT` End the lockout of a limit that is sent with checks "+
		"instead of defined in a policy, such as 100/1m. Repeatable.")
	return cmd
}

const resetPath = "/v1/reset"

func newReset() *cobra.Command {
	var o change
	cmd := o.command(&cobra.Command{
		Use:   "reset KEY",
		Short: "Reset a key's counters",
		Long: `Reset the counters of a key, so that its full quota is available immediately.
Without --rule, this applies to every rule that counts by the key. If none does, it applies to the
key's direct checks. Counters that the key shares, such as those of an API key's customer, stay unless
--rule names their rule.

If your code has paused the key, a reset only ends the pause, so that calls do not resume in a burst.
To clear the counters too, add --direct.

Concurrency slots stay taken unless you add --slots. If some callers of a network or a wildcard cannot
be reset, the command says why and fails.` + keyHelp,
		Example: `  stint reset user=42

  # Also free the slots of its running requests, streams and jobs
  stint reset user=42 --slots

  # Reset only one of the limits that clients send with their checks
  stint reset account:42 --limit 100/1m`,
	}, http.MethodPut, resetPath, "%s has been reset")
	cmd.Flags().StringSliceVar(&o.Limits, "limit", nil,
		"`LIMIT` Reset a limit that is sent with checks instead of defined in a policy, such as 100/1m. Repeatable.")
	cmd.Flags().BoolVar(&o.Slots, "slots", false,
		"Free the key's concurrency slots too, in this region. A request or job that still holds one loses it, and may be cut.")
	return withSelection(o.withReach(cmd, "reset"), &o.Policy, &o.Rule)
}

// call sends the change and decodes the node's response.
func (o *change) call(method, path string, response any) error {
	if o.duration != "" {
		ms, err := parseFor(o.duration)
		if err != nil {
			return err
		}
		o.ForMS = ms
	}
	o.Author, o.Groups = nodeapi.AuthorOr(o.Author), strings.ContainsAny(o.Key, "*/")
	slow := time.AfterFunc(2*time.Second, func() { fmt.Fprintln(os.Stderr, "waiting for the nodes to apply the change") })
	defer slow.Stop()
	_, err := nodeapi.JSON(nodeapi.LongWait, method, path, &o.ChangeRequest, response)
	return err
}

// send sends the change and prints a confirmation.
func (o *change) send(w io.Writer, method, path, done string) error {
	var response struct {
		adminapi.ChangeResult
		// These are the fields of a reset.
		Key        string
		Callers    int
		SlotsFreed int `json:"slots_freed"`
	}
	if err := o.call(method, path, &response); err != nil {
		return err
	}
	if response.Superseded {
		return exit.Failed.With(errors.New(response.Note))
	}
	fmt.Fprint(w, o.confirmation(done, response.Key, &response.ChangeResult))
	if response.Callers > 0 {
		fmt.Fprint(w, ": matches ", show.Plural(uint64(response.Callers), "caller"))
	} else if response.Reached != nil && (method != http.MethodDelete || *response.Reached > 0) {
		fmt.Fprint(w, describeMatches(*response.Reached, o.sampledCallers, response.Region))
	}
	fmt.Fprintln(w)
	if o.Slots {
		fmt.Fprintf(w, "freed %s\n", show.Plural(uint64(response.SlotsFreed), "concurrency slot"))
	}
	writeOtherKeys(w, response.Records)
	nodeapi.WriteEffect(w, &response.Effect, response.Note, response.Missed)
	if response.Effect.Overruled {
		return errIncomplete
	}
	return nil
}

// errIncomplete ends a command whose change is stored, but does not apply everywhere. Its notes say why.
var errIncomplete = exit.Failed.With(nil)

// writeOtherKeys names what a change covers besides its first record, as a plain value does.
func writeOtherKeys(w io.Writer, records []adminapi.Record) {
	var others []string
	for _, r := range records[min(len(records), 1):] {
		switch {
		case r.Policy == adminapi.DirectPolicy || !policy.HasAttribute(r.Key):
			others = append(others, r.Key+" in direct checks")
		case strings.HasPrefix(r.Key, codekey.Prefix):
			others = append(others, r.Key+" in limits in code")
		default:
			others = append(others, r.Key+" under rules")
		}
	}
	if len(others) > 0 {
		fmt.Fprintln(w, "also for", show.Plain(strings.Join(others, ", ")))
	}
}

// confirmation fills in done for the first key that a change has affected, and says for what it holds.
func (o *change) confirmation(done, key string, result *adminapi.ChangeResult) string {
	isDirect := cmp.Or(result.Record.Policy, o.Policy) == adminapi.DirectPolicy
	if result.Remains || (isDirect && result.Record.Removed) {
		done = "the " + show.If(o.OnTop, "temporary ") + result.Record.Kind + " of %s is removed"
	}
	text := fmt.Sprintf(done, show.Plain(cmp.Or(result.Record.Key, key, o.Key))) + show.If(o.duration != "", " for "+o.duration)
	switch {
	case isDirect:
		text += " in direct checks"
	case o.Policy != "" || o.Rule != "":
		text += " under " + adminapi.ShadowScope(o.Policy, o.Rule)
	}
	return text + show.If(result.Effect.Overruled, ", except where another override wins")
}

// describeMatches says how many recent callers a change matches. callers counts keys, so it is less
// than sampled if a key is shared.
func describeMatches(callers, sampled int, region string) string {
	seen := "seen" + inRegion(region) + " in the last minute"
	if sampled > max(callers, 1) {
		return fmt.Sprintf(": matches at least %d callers %s", sampled, seen)
	}
	switch callers {
	case 0:
		return "\nno matching caller was " + seen
	case 1:
		return ": matches 1 caller " + seen
	}
	return fmt.Sprintf(": matches %d callers %s", callers, seen)
}

// inRegion qualifies a count that omits the other regions. It returns "" for a cluster without any.
func inRegion(region string) string { return show.If(region != "", " in region "+show.Plain(region)) }
