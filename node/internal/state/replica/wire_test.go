package replica

import (
	"testing"

	"github.com/stint-limiter/stint/node/internal/cluster/peer/wiretest"
)

func TestRecordedMessages(t *testing.T) {
	wiretest.JSON[Request](t, "request")
	wiretest.JSON[Response](t, "response")
}
