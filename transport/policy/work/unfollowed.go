package work

import (
	"net/http"
	"slices"

	"github.com/stint-limiter/stint/bucket"
)

// This file is for a request whose status Stint misses through its own fault, as when it has no room to follow
// it. Unlike a client that leaves, its caller is not to blame, so the request is assumed to succeed.

// countsSuccess reports whether a successful response counts. Otherwise the rule is for failures, such as
// wrong passwords.
func (r *Reservation) countsSuccess() bool {
	o := r.Outcomes
	switch {
	case anyStatus(200, 599, o.Clears): // a login form may fail with 200, and succeed with 302
		return false
	case r.mayCountSuccess() && r.hasQuotaLimits():
		return true
	case r.exemptsLoginRedirect():
		return false
	case o.Count(http.StatusOK) || anyStatus(200, 299, o.Lists):
		return true
	}
	// Redirects are successes, unless the rule counts them with errors.
	return !anyStatus(400, 599, o.Count)
}

// mayCountSuccess reports whether the outcomes could be those of a quota. `not: 302`, `not: 200` and `[302, 404]`
// could, although they also fit a login form.
func (r *Reservation) mayCountSuccess() bool {
	o := r.Outcomes
	return !anyStatus(200, 599, o.Clears) && (anyStatus(200, 299, o.Count) || anyStatus(300, 399, o.Lists))
}

// hasQuotaLimits reports whether the limits are those of a calendar, without a lockout as for logins. Beside a
// monthly limit, shorter windows say nothing, because rules with the same key and outcomes share a reservation.
// Beside a daily one they are usual for logins.
func (r *Reservation) hasQuotaLimits() bool {
	const day bucket.Window = 24 * 60 * 60 * 1000
	hasMonth, hasOnlyDays := false, true
	for _, l := range r.rateLimits() {
		if l.LocksOut() {
			return false
		}
		hasMonth = hasMonth || l.IsMonthly()
		hasOnlyDays = hasOnlyDays && l.Algorithm == bucket.FixedWindow && l.Window >= day
	}
	return hasMonth || (hasOnlyDays && len(r.rateLimits()) > 0)
}

// IsFreeByAssumption reports whether the request costs nothing only because a rule that could be a quota is taken
// for one on failures.
func (r *Reservation) IsFreeByAssumption(a *Response) bool {
	return a.IsUnfollowed && !r.countsSuccess() && r.mayCountSuccess()
}

// exemptsLoginRedirect reports whether the rule counts all but the redirect that follows a successful login.
// A rule that measures its cost is a quota, whatever it exempts. So is one that exempts 304, which is no
// response to a login.
func (r *Reservation) exemptsLoginRedirect() bool {
	o := r.Outcomes
	countsOthers := o.Count(http.StatusMultipleChoices) && !o.Lists(http.StatusMultipleChoices)
	exemptsRedirect := !o.Count(http.StatusFound) || !o.Count(http.StatusSeeOther)
	isQuota := r.Meter != nil || r.Upload != nil || !o.Count(http.StatusNotModified)
	return countsOthers && exemptsRedirect && !isQuota
}

func anyStatus(first, last int, matches func(status int) bool) bool {
	for status := first; status <= last; status++ {
		if matches(status) {
			return true
		}
	}
	return false
}

// dependsOnEnd reports whether the way in which a request ends can change its cost.
func (r *Reservation) dependsOnEnd() bool {
	return r.Meter != nil || r.Upload != nil || r.Spelling != nil || r.Outcomes.ReadsStatus()
}

// MustBeFollowed reports whether a rule that fails closed would not limit the request at all without its status.
func (w *Work) MustBeFollowed() bool {
	return slices.ContainsFunc(w.reservations, func(r Reservation) bool {
		return r.isEnforced() && !r.Check.Unavailable.Allows() && !r.countsSuccess()
	})
}
