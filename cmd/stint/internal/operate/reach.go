package operate

import (
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/stint-limiter/stint/cmd/stint/internal/nodeapi"
	"github.com/stint-limiter/stint/cmd/stint/internal/show"
	"github.com/stint-limiter/stint/node/admin"
)

// reachWait bounds how long a change waits to learn whom it hits.
const reachWait = 3 * time.Second

// withReach makes a command say first whom its change hits, if that is more than one caller. It uses
// standard error and never prompts, so that scripts are not affected. kind is override, block or
// reset. A reset hits the callers that share the key's counters.
func (o *change) withReach(cmd *cobra.Command, kind string) *cobra.Command {
	isReset := kind == "reset"
	var dryRun bool
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "Show how many callers and what fraction of the traffic this would hit, and change nothing.")
	apply := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		query := url.Values{"key": args[:1], "counters": {strconv.FormatBool(isReset)}, "policy": {o.Policy}, "rule": {o.Rule}}
		if dryRun && !isReset { // the node then refuses what it would refuse to set
			query["kind"], query["limit"], query["keep_others"] = []string{kind}, args[1:], []string{strconv.FormatBool(o.KeepOthers)}
		}
		if dryRun && isReset {
			query.Set("idle", "true")
		}
		path := "/v1/reach?" + query.Encode()
		var reach admin.Reach
		if dryRun {
			if _, err := parseFor(o.duration); err != nil && o.duration != "" {
				return err
			}
			_, err := nodeapi.JSON(nodeapi.LongWait, http.MethodGet, path, nil, &reach)
			if err != nil {
				return err
			}
			fmt.Fprintln(cmd.OutOrStdout(), describeReach(&reach))
			nodeapi.WriteNotes(cmd.OutOrStdout(), reach.Note, nil)
			fmt.Fprintln(cmd.OutOrStdout(), "nothing was changed")
			return nil
		}
		// A slow node must not prevent the change.
		if _, err := nodeapi.JSON(reachWait, http.MethodGet, path, nil, &reach); err == nil && reach.Several {
			fmt.Fprintln(cmd.ErrOrStderr(), describeReach(&reach))
			o.sampledCallers = reach.Callers
		}
		nodeapi.WriteNotes(cmd.ErrOrStderr(), reach.Note, nil)
		return apply(cmd, args)
	}
	return cmd
}

func describeReach(r *admin.Reach) string {
	key := show.Plain(r.Key)
	share := fmt.Sprintf("%.0f%% of the traffic", 100*r.Share)
	if r.Share > 0 && r.Share < 0.01 {
		share = "under 1% of the traffic"
	}
	share += inRegion(r.Region)
	switch {
	case !r.Several:
		return fmt.Sprintf("%s is one caller, with %s", key, share)
	case r.Callers == 0:
		return fmt.Sprintf("%s may cover several callers; none could be identified in the recent traffic%s", key, inRegion(r.Region))
	}
	return fmt.Sprintf("%s covers at least %s, with %s", key, show.Plural(uint64(r.Callers), "caller"), share)
}
