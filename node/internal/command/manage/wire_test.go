package manage

import (
	"testing"

	"github.com/stint-limiter/stint/node/internal/cluster/peer/wiretest"
)

func TestRecordedMessages(t *testing.T) {
	wiretest.JSON[preflight](t, "preflight-request")
	wiretest.JSON[preflightResponse](t, "preflight-response")
}
