package policyset

import (
	"errors"
	"fmt"
	"slices"

	"github.com/stint-limiter/stint/node/internal/state/pushes"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/table"
)

// An operator revokes an API key by pushing a table without it. A rollback is about limits, and must not undo that
// unasked. So it keeps the latest version of a table whose earlier one has such a key. If the two also differ in other
// rows, neither is what the operator has asked for, and the rollback is refused.

// latestTables are the last that a policy has had, with the files that they come from.
type latestTables struct {
	tables []*table.Table
	files  pushes.Files // nil for the own files
}

// readRestored loads the policies of a rollback, and changes its files where they would revive a key. The caller holds s.mu.
func (s *Set) readRestored(d *pushes.Draft) ([]*policy.Policy, error) {
	policies, err := s.readChanges(d)
	if err != nil || d.RestoresKeys {
		return policies, err
	}
	var refusal error
	latest := map[string]latestTables{}
	for _, c := range d.Changes {
		restored := named(policies, c.Policy)
		if c.State == pushes.OwnFiles {
			restored = named(s.own, c.Policy)
		}
		if !table.HaveSecrets(policy.TablesOf(restored...)) {
			continue
		}
		latest[c.Policy] = s.latestTablesOf(d, c)
		for _, rows := range table.AddedSecrets(latest[c.Policy].tables, policy.TablesOf(restored...)) {
			found := fmt.Sprintf("the earlier table %s of %s has keys that were removed since: %s", rows.Table.Name, c.Policy, rows.Keys())
			refusal = errors.New(found + ": to restore them too, add --restore-keys; or else push the earlier version without them")
			if !keepTable(c, rows.Table, latest[c.Policy]) {
				return nil, refusal
			}
			d.Notes = append(d.Notes, fmt.Sprintf("%s. So the table stays as it is. To restore it too, run: stint policy rollback %s %d --restore-keys",
				found, c.Policy, c.Restored.Push))
		}
	}
	if refusal == nil {
		return policies, nil
	}
	// The earlier policy may read the kept table in another way.
	policies, err = s.readChanges(d)
	revivesKeys := func(p *policy.Policy) bool { return len(table.AddedSecrets(latest[p.Name].tables, p.Tables())) > 0 }
	if err != nil || slices.ContainsFunc(policies, revivesKeys) || d.RestoresNothing() {
		return nil, refusal
	}
	return policies, nil
}

// latestTablesOf returns the tables with secret keys of the active policy, also under another name. If it has none, or
// has ended, it returns those of its latest push since the restored one.
func (s *Set) latestTablesOf(d *pushes.Draft, c *pushes.Change) latestTables {
	names := slices.Concat([]string{c.Policy}, d.Before.NewNames(c.Policy), d.Named(pushes.OwnFiles, pushes.Removed))
	for _, p := range named(s.All(), names...) {
		if table.HaveSecrets(p.Tables()) {
			files, _ := d.History.FilesOf(d.Before.Of(p.Name)) // without them, no table can be kept
			return latestTables{p.Tables(), files}
		}
	}
	for _, v := range d.History.History {
		if v.State != pushes.Pushed || !slices.Contains(names, v.Policy) || v.Step.Compare(c.Restored.Step) <= 0 {
			continue
		}
		files, err := d.History.FilesOf(v)
		if err != nil {
			continue
		}
		if policies, _ := s.readPushed(files, 0); table.HaveSecrets(policy.TablesOf(policies...)) {
			return latestTables{policy.TablesOf(policies...), files}
		}
	}
	return latestTables{}
}

// keepTable gives a restored policy the latest file of a table in place of its own, and reports whether it could.
func keepTable(c *pushes.Change, restored *table.Table, latest latestTables) bool {
	i := slices.IndexFunc(latest.tables, func(t *table.Table) bool { return t.Name == restored.Name })
	if i < 0 || table.CompareRows(latest.tables, []*table.Table{restored})[restored.Name].Changed > 0 {
		return false
	}
	text := latest.files.Text(latest.tables[i].File)
	return text != nil && c.Files.Replace(restored.File, text)
}
