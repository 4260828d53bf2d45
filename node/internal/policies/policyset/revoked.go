package policyset

import (
	"fmt"
	"slices"

	"github.com/stint-limiter/stint/node/internal/state/pushes"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/table"
)

// An operator revokes an API key by pushing a table without it. A rollback is about limits, and must not undo that
// unasked. So it keeps the present version of a table whose earlier one has such a key.

// readRestored loads the policies of a rollback, and changes its files where they would revive a key. The caller holds s.mu.
func (s *Set) readRestored(d *pushes.Draft) ([]*policy.Policy, error) {
	policies, err := s.readChanges(d)
	if err != nil || d.RestoresKeys {
		return policies, err
	}
	revived := s.revivedKeys(d, policies)
	if len(revived) == 0 {
		return policies, nil
	}
	refusal := fmt.Errorf("%s: to roll back all the same, add --restore-keys; or else push the earlier policy with the present table", describeRevived(revived[0]))
	for _, rows := range revived {
		if !s.keepTable(d, rows) {
			return nil, refusal
		}
		d.Notes = append(d.Notes, describeRevived(rows)+". So the table stays as it is: to restore it too, add --restore-keys")
	}
	policies, err = s.readChanges(d)
	if err != nil || len(s.revivedKeys(d, policies)) > 0 || d.RestoresNothing() {
		return nil, refusal
	}
	return policies, nil
}

func describeRevived(rows table.AddedRows) string {
	return fmt.Sprintf("the earlier table %s of %s has keys that were removed since: %s", rows.Table.Name, rows.Table.Policy, rows.Keys())
}

// revivedKeys compares the tables that a rollback restores, also those of the own files, with the tables that it replaces.
func (s *Set) revivedKeys(d *pushes.Draft, restored []*policy.Policy) (list []table.AddedRows) {
	for _, p := range slices.Concat(restored, named(s.own, d.Named(pushes.OwnFiles)...)) {
		list = append(list, table.AddedSecrets(policy.TablesOf(s.replacedPolicies(d, p.Name)...), p.Tables())...)
	}
	return list
}

// replacedPolicies returns the active policy with a name, or else those from which a rollback renames it.
func (s *Set) replacedPolicies(d *pushes.Draft, name string) []*policy.Policy {
	if same := named(s.All(), name); len(same) > 0 {
		return same
	}
	return named(s.All(), d.Named(pushes.OwnFiles, pushes.Removed)...)
}

// keepTable gives a restored policy the pushed file of a table in place of its own, and reports whether it could.
func (s *Set) keepTable(d *pushes.Draft, rows table.AddedRows) bool {
	i := slices.IndexFunc(d.Changes, func(c *pushes.Change) bool { return c.Policy == rows.Table.Policy && c.State == pushes.Pushed })
	if i < 0 {
		return false
	}
	for _, present := range policy.TablesOf(s.replacedPolicies(d, rows.Table.Policy)...) {
		if present.Name != rows.Table.Name {
			continue
		}
		files, _ := d.History.FilesOf(d.Before.Of(present.Policy)) // without them, there is no text
		if text := files.Text(present.File); text != nil {
			return d.Changes[i].Files.Replace(rows.Table.File, text)
		}
	}
	return false
}
