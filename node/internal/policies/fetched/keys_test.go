package fetched

import (
	"testing"

	"github.com/stint-limiter/stint/node/internal/cluster/peer/wiretest"
)

func TestRecordedMessages(t *testing.T) {
	wiretest.JSON[keysRequest](t, "request")
	wiretest.JSON[keySets](t, "key-sets")
}
