package ask

import (
	"fmt"
	"io"
	"os"
	"os/user"
	"strings"

	"github.com/spf13/cobra"

	"github.com/stint-limiter/stint/cmd/stint/internal/show"
)

// What the commands share that change something on all nodes: orders and pushes.

// ChangeFlags adds the flags of a command that changes something on all nodes.
func ChangeFlags(cmd *cobra.Command, reason, author *string) {
	AdminFlags(cmd)
	cmd.Flags().StringVar(reason, "reason", "", "`TEXT` Record this reason with the change, for the log and other operators.")
	cmd.Flags().StringVar(author, "author", "", "`NAME` Record this name as the author of the change. (default: the token's name, or else your user name)")
}

// AuthorOr returns the name of the operator for the log: that of --author, or of this system's
// user. With a token it may be "". The node then takes the token's name.
func AuthorOr(given string) string {
	if given != "" || asked.token != "" {
		return given
	}
	if name := os.Getenv("SUDO_USER"); name != "" { // colleagues want to know the person behind root
		return name
	}
	if u, err := user.Current(); err == nil {
		return u.Username
	}
	return ""
}

// WriteNotes says what the operator may not expect of an order or a push, and names the nodes that
// do not follow yet.
func WriteNotes(w io.Writer, note string, missed, older []string) {
	if note != "" {
		fmt.Fprintf(w, "note: %s\n", show.Plain(note))
	}
	if len(missed) > 0 {
		fmt.Fprintf(w, "not yet active on %s: no response. A node that returns applies the change before it becomes ready\n", strings.Join(missed, ", "))
	}
	if len(older) > 0 {
		fmt.Fprintf(w, "not active on %s: the release is too old to support this\n", strings.Join(older, ", "))
	}
}
