package gaps

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/stint-limiter/stint/node/internal/sys/wait"
	"github.com/stint-limiter/stint/node/internal/usage/historyservice"
	"github.com/stint-limiter/stint/node/internal/usage/usagehistory"
	"github.com/stint-limiter/stint/transport/policy"
)

// missingTableInterval is how often the requests that have passed without a table are added to the usage history.
const missingTableInterval = time.Second

// MissingTables records the requests for which a rule was skipped, because its table had never been loaded. It
// also records the times at which the new version of a table was refused.
type MissingTables struct {
	History  *historyservice.Service
	Policies func() []*policy.Policy
	// HasRefusedTable is policyset.Set.HasRefusedTable.
	HasRefusedTable func(*policy.Policy) bool

	mu sync.Mutex // protects the following fields, which describe the last call of Record
	at time.Time
	// policies were active then. A reload may have replaced them since.
	policies []*policy.Policy
}

// Watch calls Record until the tasks end.
func (m *MissingTables) Watch(tasks *wait.Tasks) {
	m.Record()
	tasks.Every(missingTableInterval, m.Record)
}

// Record adds the requests since its last call to the history.
func (m *MissingTables) Record() {
	m.mu.Lock()
	defer m.mu.Unlock()
	active, now := m.Policies(), time.Now()
	for _, p := range slices.Concat(m.policies, active) {
		if n := p.TakePassedWithoutTable(); n > 0 {
			m.History.RecordIncident(usagehistory.Incident{Kind: usagehistory.NoTable, Policy: p.Name, From: m.at, To: now, Requests: n})
		}
	}
	for _, p := range active {
		if m.HasRefusedTable(p) {
			m.History.RecordIncident(usagehistory.Incident{Kind: usagehistory.RefusedTable, Policy: p.Name, From: cmp.Or(m.at, now), To: now})
		}
	}
	m.at = now
	m.policies = active
}
