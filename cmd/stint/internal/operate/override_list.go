package operate

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/stint-limiter/stint/cmd/stint/internal/nodeapi"
	"github.com/stint-limiter/stint/cmd/stint/internal/show"
	"github.com/stint-limiter/stint/node/admin/adminapi"
)

func newOverrideList() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "list",
		Short:   "List the active overrides and blocks",
		Example: `  stint override list`,
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return listRecords(cmd.OutOrStdout())
		},
	}
	nodeapi.AdminFlags(cmd)
	nodeapi.JSONFlag(cmd, "")
	return cmd
}

// listRecords prints all pages as one list.
func listRecords(w io.Writer) error {
	records := []json.RawMessage{} // kept raw, to preserve the fields of newer releases
	for after := ""; ; {
		var page struct {
			Records []json.RawMessage
			Next    string
		}
		path := fmt.Sprintf("/v1/steering?limit=%d&after=%s", adminapi.MaxPage, url.QueryEscape(after))
		if _, err := nodeapi.JSON(nodeapi.LongWait, http.MethodGet, path, nil, &page); err != nil {
			return err
		}
		records = append(records, page.Records...)
		if page.Next == "" {
			break
		}
		after = page.Next
	}
	text, err := json.Marshal(map[string]any{"records": records, "total": len(records)})
	if err != nil {
		return err
	}
	if nodeapi.AsJSON() {
		return nodeapi.PrintJSON(w, text)
	}
	var list adminapi.Records
	if err := json.Unmarshal(text, &list); err != nil {
		return nodeapi.Unavailable("cannot parse the node's response: %w", err)
	}
	return writeRecords(&list, w)
}

func writeRecords(list *adminapi.Records, w io.Writer) error {
	if len(list.Records) == 0 {
		fmt.Fprintln(w, "no overrides and no blocks")
		return nil
	}
	t := show.NewTable("KEY", "LIMITS", "RULE", "UNTIL", "BY", "REASON")
	for _, listed := range list.Records {
		for i, r := range listed.Layers() {
			until := "no expiry"
			if r.Expires > 0 {
				until = show.Timestamp(r.Expires)
			}
			limits := limitsCell(r, i > 0) + show.If(listed.Unmatched != "", " (matches nothing)")
			t.Row(r.Key, limits, ruleCell(r), until, r.Author, r.Reason)
		}
	}
	if err := t.Write(w); err != nil {
		return err
	}
	for _, r := range list.Records {
		if r.Unmatched != "" {
			fmt.Fprintln(w, show.Plain(nodeapi.DescribeUnmatched(r)))
		}
	}
	return nil
}

// limitsCell marks the limits of a layer that do not apply until a higher one ends.
func limitsCell(r *adminapi.Record, isBeneath bool) string {
	const afterward = " (afterward)"
	switch r.Kind {
	case "block":
		return "blocked" + show.If(isBeneath, afterward)
	case "shadow":
		return "shadow mode"
	}
	var limits []string
	for _, text := range r.Limits {
		limits = append(limits, text+show.If(slices.Contains(r.Afterward, text), afterward))
	}
	return strings.Join(limits, ", ") + describeExtent(r)
}

// describeExtent returns what the operator has asked for beyond the limits of an override, or "".
func describeExtent(r *adminapi.Record) string {
	// Every override of an earlier release exempts, so the words would not help there.
	return show.If(r.ReplacesAllRates(), " (replaces all)") + show.If(r.Inherits && r.ExemptsFromBlocks(), " (despite blocks)")
}

func ruleCell(r *adminapi.Record) string {
	switch {
	case r.Policy == "" && r.Rule == "":
		return "all"
	case r.Policy == adminapi.DirectPolicy:
		return "direct checks"
	case r.Rule == "":
		return "all of " + r.Policy
	}
	return strings.TrimPrefix(r.Policy+"/", "/") + r.Rule // as --rule takes it
}
