package operate

import (
	"fmt"
	"net/http"

	"github.com/spf13/cobra"

	"github.com/stint-limiter/stint/cmd/stint/internal/cli"
	"github.com/stint-limiter/stint/cmd/stint/internal/show"
	"github.com/stint-limiter/stint/node/admin"
)

func newCustomer() *cobra.Command {
	return cli.Group("customer", "Give a customer a page with their own limits and use",
		`Makes a link to a page that shows one customer their limits, what they have used, and nothing else. The nodes need --customer-pages.
`+keyHelp, newCustomerLink(), newCustomerRevoke())
}

func newCustomerLink() *cobra.Command {
	var o order
	cmd := o.command(&cobra.Command{
		Use:   "link KEY",
		Short: "Make a link to a customer's page",
		Long: `Makes a link that shows the limits and the use of one key to everybody who has the link, until it ends or is revoked. It works at every node.
` + keyHelp,
		Example: `  stint customer link user=42 --for 90d`,
	}, "", "", "")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		o.Key = args[0]
		var made admin.Link
		if err := o.ask(http.MethodPut, "/v1/links", &made); err != nil {
			return err
		}
		fmt.Fprintln(cmd.OutOrStdout(), made.URL)
		fmt.Fprintf(cmd.ErrOrStderr(), "it shows %s until %s. To end it earlier: stint customer revoke KEY\n", show.Plain(made.Key), show.Moment(made.Until))
		return nil
	}
	cmd.Flags().StringVar(&o.lasting, "for", "30d", "how long the link works, such as 24h or 90d, at most 400d")
	return cmd
}

func newCustomerRevoke() *cobra.Command {
	return new(order).command(&cobra.Command{
		Use:     "revoke KEY",
		Short:   "End all links to a customer's page, on all nodes",
		Example: `  stint customer revoke user=42`,
	}, http.MethodDelete, "/v1/links", "all links to the page of %s have ended")
}
