package yamlfile

// Size limits of a policy file. Ordinary policies stay far below them.
const (
	// MaxFile limits the bytes of a file. 1,000 rules with comments need a third of it.
	MaxFile = 1 << 20
	// MaxRules limits the rules of a policy, because the linter compares each pair of them.
	MaxRules = 1000
	// MaxPatterns limits the patterns of all rules, for the same reason, and because the linter
	// compares every pair.
	MaxPatterns = 4000
	// MaxRuleLimits limits the limits of a rule or an override, because a check takes all of them
	// under one lock.
	MaxRuleLimits = 16
	// MaxAliases limits how many YAML aliases are followed, including nested ones. Without it, a
	// few hundred bytes could expand to gigabytes.
	MaxAliases = 64
	// MaxDepth limits how deep the YAML nests. The format needs 7 levels.
	MaxDepth = 16
	// MaxItems limits the entries of any other list or map.
	MaxItems = 1000
	// MaxProblems limits the reported problems of one file, because no one reads more.
	MaxProblems = 1000
)
