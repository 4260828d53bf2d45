package usagehistory

// StoredRules returns the rules that have counted requests in the last run with any in a stopped node's file, as
// POLICY/RULE. A run names only its first ones. The result is empty if the file cannot be read.
func StoredRules(dir, node string) (rules []string) {
	file := &disk{path: Path(dir, node), node: node}
	index, err := file.openToImport(lockWait)
	if err != nil {
		return nil
	}
	defer func() { _ = file.close() }() // it is read-only
	var began int64
	for _, r := range index.Runs {
		if len(r.Rules) > 0 && r.Began >= began {
			rules, began = r.Rules, r.Began
		}
	}
	return rules
}
