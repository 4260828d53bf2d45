package operate

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/stint-limiter/stint/cmd/stint/internal/exit"
	"github.com/stint-limiter/stint/cmd/stint/internal/nodeapi"
	"github.com/stint-limiter/stint/cmd/stint/internal/show"
	"github.com/stint-limiter/stint/node"
	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/health"
)

func newMembers() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "members",
		Short: "List the cluster's members and their problems",
		Long:  `List the members of the cluster as one node sees them, followed by any problems that the nodes report.`,
		Example: `  stint members

  # Show the view of another node
  stint members --admin 10.0.0.1:7073`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := nodeapi.Print(nodeapi.ShortWait, "/v1/members", cmd.OutOrStdout(), writeMembers); err != nil || nodeapi.AsJSON() {
				return err
			}
			var top adminapi.Usage
			// The list is of use without the conditions.
			if _, err := nodeapi.JSON(nodeapi.ShortWait, http.MethodGet, "/v1/top", nil, &top); err == nil {
				writeConditions(&top, cmd.OutOrStdout())
			}
			return nil
		},
	}
	nodeapi.AdminFlags(cmd)
	nodeapi.JSONFlag(cmd, "")
	return cmd
}

// writeMembers writes a table of the members, followed by one line per problem.
func writeMembers(v *adminapi.Members, w io.Writer) error {
	zones := slices.ContainsFunc(v.Members, func(m adminapi.Member) bool { return m.Zone != "" })
	distant := slices.ContainsFunc(v.Members, func(m adminapi.Member) bool { return m.RoundTrip >= shownRoundTrip })
	t := show.NewTable("NAME", "STATE", "PARTITIONS", "CHECKS", "VERSION", "POLICIES", "SOURCE", show.If(zones, "ZONE"),
		show.If(distant, "RTT"))
	for _, m := range v.Members {
		t.Row(m.Name, m.State, m.Partitions, m.Checks, m.Version, policySummary(m.Policies), policySource(m.Policies),
			m.Zone, roundTrip(m))
	}
	if err := t.Write(w); err != nil {
		return err
	}
	fmt.Fprintf(w, "ring %s\n", v.Ring)
	if v.Provisional != "" {
		fmt.Fprintf(w, "provisional: %s\n", show.Plain(v.Provisional))
	}
	if err := writeRegions(v.Regions, w); err != nil {
		return err
	}
	for _, o := range v.NotReady {
		fmt.Fprintf(w, "this node is not ready: %s: %s\n", o.Cause, show.Plain(o.Text))
	}
	for _, d := range v.PolicyDifferences {
		fmt.Fprintln(w, show.Plain(d.String()))
	}
	for _, m := range v.Members {
		if p := m.Policies; p != nil && p.Running != nil && p.Refused != "" {
			fmt.Fprintf(w, "%s rejected the latest policy push and keeps its previous policies: %s\n", m.Name, show.Plain(p.Refused))
		}
	}
	writeMissing(v, w)
	for _, o := range v.Open {
		fmt.Fprintf(w, "unprotected: %s\n", show.Plain(o))
	}
	for _, r := range v.Refused {
		fmt.Fprintf(w, "refused to admit %s at %s: %s\n", show.Plain(r.Name), show.Plain(r.Addr), show.Plain(r.Why))
	}
	return nil
}

// writeMissing writes a line for each member that is dead or missing, with what will become of it.
func writeMissing(v *adminapi.Members, w io.Writer) {
	outlooks := map[string]string{}
	for _, m := range v.Missing {
		outlooks[m.Name] = " " + show.Plain(m.Outlook()) + "."
	}
	remedy := func(name string) string {
		isPlanned := func(m node.MissingMember) bool { return m.Name == name && m.RemovedInMS != nil }
		return show.If(!slices.ContainsFunc(v.Missing, isPlanned), " If it will not return, run: stint forget "+show.Plain(name))
	}
	for _, m := range v.Members {
		if m.State == "dead" {
			began := show.If(m.SilentSince != 0, " since "+show.Since(m.SilentSince)+" UTC")
			why := show.If(m.Why != "", " "+show.Plain(m.Why))
			fmt.Fprintf(w, "%s is unreachable%s, and other nodes have taken over its partitions.%s%s%s\n",
				show.Plain(m.Name), began, why, outlooks[m.Name], remedy(m.Name))
			delete(outlooks, m.Name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(outlooks)) {
		fmt.Fprintf(w, "%s is missing.%s%s\n", show.Plain(name), outlooks[name], remedy(name))
	}
}

// writeRegions writes a table of the queried node's links to other regions. r may be nil.
func writeRegions(r *adminapi.Regions, w io.Writer) error {
	if r == nil {
		return nil
	}
	t := show.NewTable("REGION", "STATE", "LAG", "QUEUED", "DROPPED")
	t.Row(r.Self, "this region", "-", "-", "-")
	for _, other := range r.Others {
		t.Row(other.Name, other.State, other.Lag(), other.Queued, other.Dropped)
	}
	return t.Write(w)
}

// writeConditions reports whether a node can safely be killed. It also writes a line for each node
// that is receiving partitions, and for each kind of fault that is active or has occurred since a
// node started.
func writeConditions(c *adminapi.Usage, w io.Writer) {
	if c.Unsettled != nil && len(c.Unsettled) == 0 {
		fmt.Fprintln(w, "settled: every counter is replicated")
	}
	for _, why := range c.Unsettled {
		fmt.Fprintf(w, "not settled, do not kill any node: %s\n", show.Plain(why))
	}
	names := slices.Sorted(maps.Keys(c.Conditions))
	for _, name := range names {
		if x := c.Conditions[name]; x.Coming > 0 {
			fmt.Fprintln(w, show.Plain(x.Move))
		}
	}
	shadows := map[string]bool{} // all nodes report the same
	for _, name := range names {
		for _, f := range c.Conditions[name].Faults {
			if f.Cause == health.Shadow.Name {
				if !shadows[f.Text] {
					fmt.Fprintln(w, show.Plain(f.Text))
				}
				shadows[f.Text] = true
				continue
			}
			when := "since startup"
			if f.Now {
				when = "now"
			}
			fmt.Fprintf(w, "%s, %s: %s\n", show.Plain(name), when, show.Plain(f.Text))
		}
	}
}

// shownRoundTrip is the round-trip time, in microseconds, from which the table has a column for it.
const shownRoundTrip = 1000

func roundTrip(m adminapi.Member) string {
	if m.RoundTrip == 0 {
		return "-"
	}
	return fmt.Sprintf("%.1f ms", float64(m.RoundTrip)/1000)
}

// policySource says where a member's policies come from.
func policySource(p *adminapi.MemberPolicies) string {
	switch {
	case p == nil || p.Running == nil:
		return "?"
	case p.Push == 0:
		return "local files"
	}
	return fmt.Sprint("push ", p.Push, show.If(p.AlsoOwnFiles, " and local files"))
}

// policySummary returns the number of a member's policies and a prefix of their digest, such as "2
// 5f3a91c2". A * marks policies that differ from those of the queried node.
func policySummary(p *adminapi.MemberPolicies) string {
	if p == nil {
		return "?"
	}
	text := "none"
	if p.Digest != "" {
		text = p.Digest[:min(len(p.Digest), 8)]
		if p.Count != nil {
			text = fmt.Sprint(*p.Count, " ", text)
		}
	}
	return text + show.If(p.Other, " *")
}

func newForget() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "forget NAME…",
		Short: "Remove dead members from the cluster",
		Long: `Remove members that crashed and will not return. The majority of a cluster does that by itself,
so this is needed only after half of the members or more were lost, or to shorten the wait.
With on_split: share, their part of each limit goes to the remaining nodes after 3 seconds
(multiplied by --patience), as when a network partition heals.

Do not run it on the smaller side of a network partition. Both sides would count as the majority.

A member that is alive, or was until a few seconds ago, cannot be removed. A removed member that
returns joins the cluster again. If a new node waits under a missing member's name, the command
removes the missing one, and the new node takes its place.`,
		Example: `  stint forget n3 n4
  stint forget n3 --admin 10.0.0.1:7073`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			for i, name := range args {
				var result adminapi.Forgotten
				_, err := nodeapi.JSON(nodeapi.ShortWait, http.MethodPost, "/v1/forget?name="+url.QueryEscape(name), nil, &result)
				if rest := args[i+1:]; err != nil && len(rest) > 0 {
					fmt.Fprintln(cmd.ErrOrStderr(), "not tried:", strings.Join(rest, " "))
				}
				if exit.Of(err).Code == exit.Failed {
					return exit.Usage.With(err) // naming a live member is a usage error
				}
				if err != nil {
					return err
				}
				fmt.Fprintf(cmd.OutOrStdout(), "%s was removed from the cluster\n", name)
				if result.Warning != "" {
					fmt.Fprintln(cmd.ErrOrStderr(), "warning:", show.Plain(result.Warning))
				}
			}
			return nil
		},
	}
	nodeapi.AdminFlags(cmd)
	return cmd
}
