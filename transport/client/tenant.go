package client

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
)

// tenantsRetry is how long checks go without their tenants after a node has rejected one. Nodes of
// a release without fair limits then enforce the plain limits.
const tenantsRetry = time.Minute

// tenantOf returns the tenant to send with some limits of a check, or nil. The API cannot express a
// probe, so that is sent as a plain check.
func (c *Client) tenantOf(check *transport.Check, limits []transport.Limit) *transport.Tenant {
	if check.Tenant == nil || check.Tenant.Probe || c.now() < c.noTenantsUntil.Load() {
		return nil
	}
	if !slices.ContainsFunc(limits, func(l transport.Limit) bool { return l.CanBeFair() }) {
		return nil
	}
	return check.Tenant
}

// validTenant validates the tenant and the weight of a check.
func validTenant(check *Check) error {
	switch {
	case check.Tenant == "" && check.Weight != 0:
		return errors.New("a Weight requires a Tenant")
	case len(check.Tenant) > transport.MaxKey || !utf8.ValidString(check.Tenant):
		return fmt.Errorf("a Tenant must be at most %d bytes of UTF-8", transport.MaxKey)
	case check.Weight > bucket.MaxWeight:
		return fmt.Errorf("the Weight is %d; the maximum is %d", check.Weight, bucket.MaxWeight)
	}
	return nil
}

// resendWithoutTenants decides the checks of a call again if a node has rejected it for a tenant,
// and reports whether it did. A rejected call has spent nothing.
func (c *Client) resendWithoutTenants(r *transport.Request, k *call, err error) bool {
	if !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), `unknown field "tenant"`) {
		return false
	}
	c.noTenantsUntil.Store(c.now() + int64(tenantsRetry))
	from, to := k.items[0].index, k.items[len(k.items)-1].index+1
	again := transport.Request{Checks: r.Checks[from:to], Deadline: r.Deadline}
	c.Check(&again)
	copy(r.Decisions[from:to], again.Decisions)
	return true
}
