package health

import (
	"time"
)

// Faults between joined regions.
var (
	Region = declare(Cause{
		Name:     "region",
		Severity: Warning,
		Summary:  "another region is behind or cannot be reached",
		Advice:   "Check that region, and the network to it.",
		Alerts:   []string{"StintRegionBehind"},
	})
	RegionSettings = declare(Cause{
		Name:     "region-settings",
		Severity: Warning,
		Summary:  "members disagree about their regions",
		Advice:   "Give all nodes of a cluster the same --region and --regions.",
		Alerts:   []string{"StintRegionSettingsDiffer"},
	})
	RegionPolicies = declare(Cause{
		Name:     "region-policies",
		Severity: Warning,
		Summary:  "regions enforce different policies",
		Advice:   "Run stint region compare, and load the same policies in all regions.",
	})
	RegionTotals = declare(Cause{
		Name:     "region-totals",
		Severity: Warning,
		Summary:  "regions have not compared their quotas",
		Advice:   "Fix the cause that the warning names.",
	})
	RegionDropped = declare(Cause{
		Name:        "region-dropped",
		Severity:    Warning,
		Summary:     "hits for another region were dropped",
		Advice:      "Give the node more memory.",
		ClearsAfter: 5 * time.Minute,
		Alerts:      []string{"StintRegionDrops"},
	})
)
