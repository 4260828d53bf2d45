package admin

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// Regions is one node's view of the regions that its cluster is joined with.
type Regions struct {
	Self   string   `json:"self"`
	Others []Region `json:"others"`
	// TotalsWait says why regions have not been able to compare their quotas for some time.
	TotalsWait string `json:"totals_wait,omitempty"`
	// Differing has the members with another --region or --regions, and what they have instead.
	Differing map[string]string `json:"differing,omitempty"`
}

// A Region is the state of one node's link to another region. A charge is what that node has admitted
// on one counter, usually within 100 ms.
type Region struct {
	Name  string `json:"name"`
	State string `json:"state"`
	// LagMS is how long it takes until the region confirms a hit, or how long the oldest has waited.
	LagMS int64 `json:"lag_ms"`
	// Error is why the region is unreachable.
	Error string `json:"error,omitempty"`
	// Queued is the number of counters whose charges wait.
	Queued    int    `json:"queued"`
	Sent      uint64 `json:"sent"`
	SentBytes uint64 `json:"sent_bytes"`
	// Expired counts the charges whose window ended while they waited.
	Expired uint64 `json:"expired"`
	// Dropped counts the charges that did not fit into the queue, and LongestDropped is the longest of
	// their windows.
	Dropped        uint64 `json:"dropped"`
	LongestDropped string `json:"longest_dropped,omitempty"`
	// Received counts the region's charges by their result.
	Received map[string]uint64 `json:"received"`
	// DifferingRules describes the rules that only one of both regions shares, or that have other limits there.
	DifferingRules []string `json:"differing_rules,omitempty"`
}

// The states of a Region.
const (
	RegionConnecting  = "connecting"
	RegionConnected   = "connected"
	RegionBehind      = "behind"
	RegionUnreachable = "unreachable"
)

// Lag returns LagMS as a text for people.
func (r *Region) Lag() string {
	if r.LagMS < 1000 {
		return fmt.Sprintf("%dms", r.LagMS)
	}
	return (time.Duration(r.LagMS) * time.Millisecond).Round(time.Second).String()
}

// Faults returns what is wrong with the links, or has been. r may be nil.
func (r *Regions) Faults() (faults []Fault) {
	if r == nil {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(r.Differing)) {
		text := fmt.Sprintf("%s has other region settings than this node (%s), so its hits, resets and reports may not cover all regions. "+
			"Give all nodes of a cluster the same --region and --regions.", name, r.Differing[name])
		faults = append(faults, Fault{Cause: "region-settings", Now: true, Count: 1, Text: text})
	}
	for _, other := range r.Others {
		text := ""
		switch other.State {
		case RegionUnreachable:
			text = fmt.Sprintf("Region %s is unreachable and %v behind (%s).", other.Name, other.Lag(), other.Error)
		case RegionBehind:
			text = fmt.Sprintf("Region %s is %v behind, because the link is slow or is catching up.", other.Name, other.Lag())
		}
		if text != "" {
			text += " Until it has caught up, callers can get their limit in both regions."
			faults = append(faults, Fault{Cause: "region", Now: true, Count: 1, Text: text})
		}
		if n := len(other.DifferingRules); n > 0 {
			text := fmt.Sprintf("Region %s has other policies: %s. Callers can get such a limit in both regions. See stint region compare.",
				other.Name, strings.Join(other.DifferingRules[:min(n, 3)], "; "))
			faults = append(faults, Fault{Cause: "region-policies", Now: true, Count: uint64(n), Text: text})
		}
		if other.Dropped > 0 {
			faults = append(faults, Fault{Cause: "region-dropped", Count: other.Dropped, Text: other.droppedText()})
		}
	}
	if r.TotalsWait != "" && !slices.ContainsFunc(faults, func(f Fault) bool { return f.Cause == "region" }) {
		text := "Regions cannot compare their quotas (" + r.TotalsWait + "). Hits that a region has missed do not count there until then."
		faults = append(faults, Fault{Cause: "region-totals", Now: true, Count: 1, Text: text})
	}
	return faults
}

func (r *Region) droppedText() string {
	windows := ""
	if r.LongestDropped != "" {
		windows = " The longest of their windows is " + r.LongestDropped + "."
	}
	return fmt.Sprintf("The queue for region %s was full and dropped %d charges, so that region may not count their hits.%s "+
		"Give the node more memory.", r.Name, r.Dropped, windows)
}

// regions returns nil unless the cluster is joined with other regions.
func (a *api) regions() *Regions {
	if a.Regions == nil {
		return nil
	}
	return a.Regions()
}

// link returns that to another region, or nil. r may be nil.
func (r *Regions) link(name string) *Region {
	if r == nil {
		return nil
	}
	if i := slices.IndexFunc(r.Others, func(other Region) bool { return other.Name == name }); i >= 0 {
		return &r.Others[i]
	}
	return nil
}

// region returns the name of this region, or "" unless the cluster is joined with others.
func (a *api) region() string {
	if r := a.regions(); r != nil {
		return r.Self
	}
	return ""
}

// lockoutNote says that other regions keep their lockouts, or returns "" without regions.
func (a *api) lockoutNote() string {
	if a.region() == "" {
		return ""
	}
	return "this ends lockouts only in region " + a.region() + ", whereas stint reset ends them in all regions"
}

// resetNote names the regions that a reset has yet to reach, or returns "". r may be nil.
func (r *Regions) resetNote() string {
	if r == nil {
		return ""
	}
	var names []string
	for _, other := range r.Others {
		if other.State == RegionUnreachable {
			names = append(names, "region "+other.Name)
		}
	}
	if len(names) == 0 {
		return ""
	}
	return "not yet reset in " + strings.Join(names, " and ") + ": the reset follows when the link is back"
}

// collectRegions reports on the links to other regions.
func (a *api) collectRegions(to scrape) {
	all := a.regions()
	if all == nil {
		return
	}
	to.metric("region_members_differing",
		"Live members of this cluster whose --region or --regions setting differs from this node's. It should be 0, except while "+
			"you roll out a change to them.",
		len(all.Differing))
	for _, r := range all.Others {
		to := to.withLabels(r.Name)
		to.metric("region_lag_seconds",
			"How far another region is behind this node: the time that it takes to confirm a counter update, or the age of the oldest "+
				"update that it has not confirmed.",
			time.Duration(r.LagMS)*time.Millisecond, "peer_region")
		to.metric("region_queued_counters",
			"Counters with hits that this node has yet to send to another region. It grows while that region is unreachable.",
			r.Queued, "peer_region")
		to.metric("region_charges_total",
			"Counter updates that this node had for another region. result is sent, expired (the limit's window ended before the "+
				"update could be sent) or dropped (the send queue was full, so the other region misses these hits).",
			map[string]uint64{"sent": r.Sent, "expired": r.Expired, "dropped": r.Dropped}, "peer_region", "result")
		to.metric("region_received_charges_total",
			"Counter updates that this node received from another region. result is applied (the hits were counted here), repeated (a "+
				"duplicate, which was ignored), expired (the limit's window had already ended), full (not counted, because there was no "+
				"memory for the counter), unreadable (not counted, because its kind of limit needs a newer release of Stint) or raised (a "+
				"comparison found that a counter here had missed hits, and increased it to the other region's count).",
			r.Received, "peer_region", "result")
		to.metric("region_sent_bytes_total",
			"Bytes that this node sent to another region, excluding HTTP and TLS overhead.",
			r.SentBytes, "peer_region")
	}
}
