package operate

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"

	"github.com/spf13/cobra"

	"github.com/stint-limiter/stint/cmd/stint/internal/ask"
	"github.com/stint-limiter/stint/cmd/stint/internal/exit"
	"github.com/stint-limiter/stint/cmd/stint/internal/show"
	"github.com/stint-limiter/stint/node/admin"
)

func newMembers() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "members",
		Short: "List the members as one node sees them",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := ask.Print(ask.ShortWait, "/v1/members", cmd.OutOrStdout(), writeMembers); err != nil || ask.AsJSON() {
				return err
			}
			var top admin.Usage
			if _, err := ask.JSON(ask.ShortWait, http.MethodGet, "/v1/top", nil, &top); err == nil { // an older release is without this page
				writeConditions(&top, cmd.OutOrStdout())
			}
			return nil
		},
	}
	ask.AdminFlags(cmd)
	ask.JSONFlag(cmd, "")
	return cmd
}

// writeMembers writes a table of the members, and a line for each thing that is not as it should be.
func writeMembers(v *admin.Members, w io.Writer) error {
	zones := slices.ContainsFunc(v.Members, func(m admin.Member) bool { return m.Zone != "" })
	t := show.NewTable("NAME", "STATE", "PARTITIONS", "CHECKS", "VERSION", "POLICIES", "FROM", show.If(zones, "ZONE"))
	for _, m := range v.Members {
		t.Row(m.Name, m.State, m.Partitions, m.Checks, m.Version, whichPolicies(m.Policies), whereFrom(m.Policies), m.Zone)
	}
	if err := t.Write(w); err != nil {
		return err
	}
	fmt.Fprintf(w, "ring %s\n", v.Ring)
	for _, o := range v.NotReady {
		fmt.Fprintf(w, "this node is not ready: %s: %s\n", o.Cause, show.Plain(o.Text))
	}
	for _, d := range v.PolicyDifferences {
		fmt.Fprintln(w, show.Plain(d.String()))
	}
	for _, m := range v.Members {
		if p := m.Policies; p != nil && p.Running != nil && p.Refused != "" {
			fmt.Fprintf(w, "%s cannot use the policies that were pushed last, and goes on with others: %s\n", m.Name, show.Plain(p.Refused))
		}
	}
	for _, m := range v.Members {
		if m.State == "dead" {
			began := show.If(m.SilentSince != 0, " since "+show.Since(m.SilentSince)+" UTC")
			why := show.If(m.Why != "", show.Plain(m.Why)+" ")
			fmt.Fprintf(w, "%s does not answer, and others decide for it%s. %sIf it will not come back: stint forget %[1]s\n", show.Plain(m.Name), began, why)
		}
		if m.Misread {
			fmt.Fprintf(w, "%s and this node do not understand each other's messages, and a crash of either forgets counts: run one release on all nodes\n", m.Name)
		}
	}
	for _, m := range v.Members {
		if m.CountsOnly {
			fmt.Fprintf(w, "%s runs an older release: it locks nobody out, counts each request where a limit is on different values, and its days are those of UTC\n", show.Plain(m.Name))
		}
	}
	writeDisagreements(v, w)
	for _, o := range v.Open {
		fmt.Fprintf(w, "open: %s\n", show.Plain(o))
	}
	for _, r := range v.Refused {
		fmt.Fprintf(w, "kept out: %s at %s: %s\n", show.Plain(r.Name), show.Plain(r.Addr), show.Plain(r.Why))
	}
	return nil
}

// writeDisagreements writes in what live members disagree with the node that was asked. It has a line for each metric behind the alert StintNodesDisagree, but
// Misread, which is said above.
func writeDisagreements(v *admin.Members, w io.Writer) {
	patience := 0.0
	for _, m := range v.Members {
		if m.Self {
			patience = m.Patience
		}
	}
	for _, m := range v.Members {
		if m.Self || m.State != "alive" && m.State != "suspect" {
			continue
		}
		if m.Patience != patience && m.Patience > 0 && patience > 0 {
			fmt.Fprintf(w, "%s has --patience %v and this node %v, so two nodes may decide for one key: give all nodes the same\n", show.Plain(m.Name), m.Patience, patience)
		}
		if m.Ring != v.Ring && m.Ring != "" {
			fmt.Fprintf(w, "%s sees other members than this node: if that lasts for more than some seconds, look at the network between them\n", show.Plain(m.Name))
		}
	}
}

// writeConditions says whether the next node may be taken away by force. It writes a line for each node to which partitions move, and for each kind of fault that
// lasts, or has happened since a node's start.
func writeConditions(c *admin.Usage, w io.Writer) {
	if c.Unsettled != nil && len(c.Unsettled) == 0 {
		fmt.Fprintln(w, "settled: each count is on two nodes")
	}
	for _, why := range c.Unsettled {
		fmt.Fprintf(w, "not settled, so take no node away by force: %s\n", show.Plain(why))
	}
	names := slices.Sorted(maps.Keys(c.Conditions))
	for _, name := range names {
		if x := c.Conditions[name]; x.Coming > 0 {
			fmt.Fprintln(w, show.Plain(x.Move))
		}
	}
	for _, name := range names {
		for _, f := range c.Conditions[name].Faults {
			when := "since its start"
			if f.Now {
				when = "now"
			}
			fmt.Fprintf(w, "%s, %s: %s\n", show.Plain(name), when, show.Plain(f.Text))
		}
	}
}

// whereFrom says where a member's policies are from.
func whereFrom(p *admin.MemberPolicies) string {
	switch {
	case p == nil || p.Running == nil:
		return "?"
	case p.Push == 0:
		return "own files"
	}
	return fmt.Sprint("push ", p.Push)
}

// whichPolicies returns how many policies a member has and the beginning of their digest, "2 5f3a91c2", with a * if they are not those of the node that was asked.
func whichPolicies(p *admin.MemberPolicies) string {
	if p == nil {
		return "?"
	}
	text := "none"
	if p.Digest != "" {
		if text = p.Digest[:min(len(p.Digest), 8)]; p.Count != nil {
			text = fmt.Sprint(*p.Count, " ", text)
		}
	}
	return text + show.If(p.Other, " *")
}

func newForget() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "forget NAME…",
		Short: "Give up members that died and will not come back",
		Long: `Tells the cluster, through any node, that a member which died without a goodbye will not come back:
nobody calls it any more or waits for it. Under on_split: share its part of each limit goes to the others after 3 seconds (times --patience),
as at the end of a split.
A member that is there, or has been until seconds ago, is refused. If a forgotten one comes back all the same, it is a member again.`,
		Example: `  stint forget n3 n4
  stint forget n3 --admin 10.0.0.1:7073`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			for _, name := range args {
				_, err := ask.JSON(ask.ShortWait, http.MethodPost, "/v1/forget?name="+url.QueryEscape(name), nil, nil)
				if exit.Of(err).Code == exit.Failed {
					return exit.Use.With(err) // a member that is there is the wrong one to name
				}
				if err != nil {
					return err
				}
				fmt.Fprintf(cmd.OutOrStdout(), "%s is forgotten\n", name)
			}
			return nil
		},
	}
	ask.AdminFlags(cmd)
	return cmd
}
