package serve

import (
	"log/slog"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/cmd/stint/internal/cli"
)

// logUnusedSettings names the settings that have no effect on this node. A setting of the proxy gets
// a warning, because the operator probably meant to run it. The others are normal in a shared file.
func logUnusedSettings(log *slog.Logger, settings []cli.UnusedSetting) {
	for _, s := range settings {
		if slices.Contains(s.Commands, "stint proxy") {
			log.Warn("setting has no effect", "setting", s.Origin,
				"hint", "stint serve does not proxy requests; run stint proxy instead, or remove the setting")
			continue
		}
		log.Info("setting has no effect", "setting", s.Origin, "hint", "it applies only to "+strings.Join(s.Commands, ", "))
	}
}
