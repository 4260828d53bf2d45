package operate

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/stint-limiter/stint/cmd/stint/internal/ask"
	"github.com/stint-limiter/stint/cmd/stint/internal/cli"
	"github.com/stint-limiter/stint/cmd/stint/internal/exit"
	"github.com/stint-limiter/stint/cmd/stint/internal/show"
	"github.com/stint-limiter/stint/node/admin"
)

func newNotify() *cobra.Command {
	return cli.Group("notify", "Try the webhooks of policies", "", newNotifyTest())
}

func newNotifyTest() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "test",
		Short: "Send a test to each webhook",
		Long: `Makes a node send a test to each webhook that its policies have in "notify", and says what came back.

Exit status: 0 all have taken it, 1 one has not or there is none, 2 wrong use, 3 the node could not be asked.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			slow := time.AfterFunc(2*time.Second, func() { fmt.Fprintln(os.Stderr, "waiting for the webhooks, 8 seconds at most") })
			defer slow.Stop()
			var all admin.NoticeTests
			answer, err := ask.JSON(ask.LongWait, http.MethodPost, "/v1/notify/test", nil, &all)
			switch {
			case err != nil:
				return err
			case ask.AsJSON():
				err = ask.PrintJSON(cmd.OutOrStdout(), answer)
			case len(all.Tests) > 0:
				err = writeNotifyTests(cmd.OutOrStdout(), all.Tests)
			}
			switch {
			case err != nil:
				return err
			case len(all.Tests) == 0:
				return exit.Failed.With(errors.New("no policy of this node has webhooks (notify: in the policy file)"))
			case slices.ContainsFunc(all.Tests, func(t admin.NoticeTest) bool { return t.Error != "" }):
				return exit.Failed.With(nil)
			}
			return nil
		},
	}
	ask.AdminFlags(cmd)
	ask.JSONFlag(cmd, "")
	return cmd
}

func writeNotifyTests(w io.Writer, tests []admin.NoticeTest) error {
	t := show.NewTable("POLICY", "WEBHOOK", "SIGNED", "RESULT")
	for _, test := range tests {
		signed, result := "yes", fmt.Sprintf("taken after %d ms", test.MS)
		if !test.Signed {
			signed = "no"
		}
		if test.Error != "" {
			result = "failed: " + test.Error
		}
		t.Row(test.Policy, test.Webhook, signed, result)
	}
	return t.Write(w)
}
