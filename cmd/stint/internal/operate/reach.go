package operate

import (
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/stint-limiter/stint/cmd/stint/internal/nodeapi"
	"github.com/stint-limiter/stint/cmd/stint/internal/show"
	"github.com/stint-limiter/stint/node/admin/adminapi"
)

// reachWait bounds how long a change waits to learn whom it hits.
const reachWait = 3 * time.Second

// withReach makes a command say first whom its change hits, if that is more than one caller. It uses
// standard error and never prompts, so that scripts are not affected. kind is override, block or
// reset. A reset hits the callers that share the key's counters.
func (o *change) withReach(cmd *cobra.Command, kind string) *cobra.Command {
	isReset := kind == "reset"
	var dryRun bool
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "Show whom this would hit and what it would do, and change nothing.")
	apply := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		query := url.Values{"key": args[:1], "counters": {strconv.FormatBool(isReset)}, "policy": {o.Policy}, "rule": {o.Rule}}
		if dryRun {
			return o.preview(cmd.OutOrStdout(), kind, query, args[1:])
		}
		path := "/v1/reach?" + query.Encode()
		var reach adminapi.Reach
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

// preview prints the effect that a change would have, and fails as the change would.
func (o *change) preview(w io.Writer, kind string, query url.Values, limits []string) error {
	if kind == "reset" {
		query.Set("idle", "true")
	} else {
		query.Set("kind", kind)
		query["limit"] = limits
		query.Set("on_top", strconv.FormatBool(o.OnTop))
	}
	if o.DespiteBlocks {
		query.Set("despite_blocks", "true")
	}
	if o.KeepOthers != nil {
		query.Set("keep_others", strconv.FormatBool(*o.KeepOthers))
	}
	if o.duration != "" {
		ms, err := parseFor(o.duration)
		if err != nil {
			return err
		}
		query.Set("for_ms", strconv.FormatInt(ms, 10))
	}
	var reach adminapi.Reach
	if _, err := nodeapi.JSON(nodeapi.LongWait, http.MethodGet, "/v1/reach?"+query.Encode(), nil, &reach); err != nil {
		return err
	}
	if len(reach.Records) > 0 {
		reach.Key = reach.Records[0].Key
	}
	fmt.Fprintln(w, describeReach(&reach))
	writeOtherKeys(w, reach.Records)
	nodeapi.WriteEffect(w, &reach.Effect, reach.Note, nil)
	fmt.Fprintln(w, "nothing was changed")
	if reach.Effect.Overruled {
		return errIncomplete
	}
	return nil
}

func describeReach(r *adminapi.Reach) string {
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
