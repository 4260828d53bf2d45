package nodeapi

import (
	"fmt"
	"io"
	"os"
	"os/user"
	"strings"

	"github.com/spf13/cobra"

	"github.com/stint-limiter/stint/cmd/stint/internal/show"
)

// Helpers for the commands that change the whole cluster: overrides, blocks, resets and pushes.

// ChangeFlags adds the flags of a command that changes something on all nodes.
func ChangeFlags(cmd *cobra.Command, reason, author *string) {
	AdminFlags(cmd)
	cmd.Flags().StringVar(reason, "reason", "", "`TEXT` Record this reason with the change, for the log and other operators.")
	cmd.Flags().StringVar(author, "author", "",
		"`NAME` Record this name as the author of the change. (default: the token's name, or else your user name)")
}

// AuthorOr returns the author to record: the value of --author, or else the current user. With a
// token it may return "", and the node records the token's name.
func AuthorOr(given string) string {
	if given != "" || target.token != "" {
		return given
	}
	if name := os.Getenv("SUDO_USER"); name != "" { // record the person, not root
		return name
	}
	if u, err := user.Current(); err == nil {
		return u.Username
	}
	return ""
}

// WriteNotes prints the node's note about a change, and lists the nodes that have not applied it.
func WriteNotes(w io.Writer, note string, missed []string) {
	if note != "" {
		fmt.Fprintf(w, "note: %s\n", show.Plain(note))
	}
	var nodes []string
	for _, name := range missed {
		if strings.HasPrefix(name, "region ") {
			fmt.Fprintf(w, "not yet active in %s: no response. It applies the change when the link is back\n", show.Plain(name))
		} else {
			nodes = append(nodes, name)
		}
	}
	if len(nodes) > 0 {
		fmt.Fprintf(w, "not yet active on %s: no response. A node that returns applies the change before it becomes ready\n",
			strings.Join(nodes, ", "))
	}
}
