package node

import (
	"encoding/json"
	"reflect"
	"testing"

	"github.com/stint-limiter/stint/bucket/table"
)

// Nodes of different releases exchange these messages, so their encodings must not change.
func TestRecordedMessages(t *testing.T) {
	for _, c := range []struct {
		name     string
		message  any
		recorded string
	}{
		{
			"query for reserved hits",
			&[]entryRef{{ID: table.ID{Key: 1<<63 + 1, Entry: 2}, Limit: "10/1m"}},
			`[{"id":{"Key":9223372036854775809,"Line":2},"limit":"10/1m"}]`,
		},
		{
			"replication report",
			&ReplicationReport{Pending: 3, Unheld: 4, Ring: "ab12"},
			`{"pending":3,"unheld":4,"ring":"ab12"}`,
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			if got, err := json.Marshal(c.message); err != nil || string(got) != c.recorded {
				t.Errorf("Marshal() = %s, %v; want %s", got, err, c.recorded)
			}
			got := reflect.New(reflect.TypeOf(c.message).Elem()).Interface()
			if err := json.Unmarshal([]byte(c.recorded), got); err != nil || !reflect.DeepEqual(got, c.message) {
				t.Errorf("Unmarshal() = %+v, %v; want %+v", got, err, c.message)
			}
		})
	}
}
