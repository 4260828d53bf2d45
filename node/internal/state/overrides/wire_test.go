package overrides

import (
	"testing"

	"github.com/stint-limiter/stint/node/internal/cluster/peer/wiretest"
)

func TestRecordedMessages(t *testing.T) { wiretest.JSON[Record](t, "record") }
