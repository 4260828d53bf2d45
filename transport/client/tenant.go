package client

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
)

// tenantOf returns the tenant to send with some limits of a check, or nil. The API cannot express a
// probe, so that is sent as a plain check.
func tenantOf(check *transport.Check, limits []transport.Limit) *transport.Tenant {
	if check.Tenant == nil || check.Tenant.Probe {
		return nil
	}
	if !slices.ContainsFunc(limits, func(l transport.Limit) bool { return l.CanBeFair() }) {
		return nil
	}
	return check.Tenant
}

// tenant returns the tenant of a valid check, or nil.
func (check *Check) tenant() *transport.Tenant {
	if check.Tenant == "" {
		return nil
	}
	t := &transport.Tenant{Name: []byte(check.Tenant), Weight: max(check.Weight, 1)}
	if check.Headroom != "" {
		t.Headroom, _ = headroomOf(check)
	}
	return t
}

// validTenant validates the tenant, the weight and the headroom of a check.
func validTenant(check *Check) error {
	switch {
	case check.Tenant == "" && check.Weight != 0:
		return errors.New("a Weight requires a Tenant")
	case check.Tenant == "" && check.Headroom != "":
		return errors.New("a Headroom requires a Tenant")
	case len(check.Tenant) > transport.MaxKey || !utf8.ValidString(check.Tenant):
		return fmt.Errorf("a Tenant must be at most %d bytes of UTF-8", transport.MaxKey)
	case check.Weight > bucket.MaxWeight:
		return fmt.Errorf("the Weight is %d; the maximum is %d", check.Weight, bucket.MaxWeight)
	case check.Headroom != "":
		if _, err := headroomOf(check); err != nil {
			return fmt.Errorf("the Headroom: %w", err)
		}
	}
	return nil
}

// headroomOf parses the Headroom of a check. The copy keeps the check's other fields off the heap.
func headroomOf(check *Check) (bucket.Headroom, error) {
	return bucket.ParseHeadroom(strings.Clone(check.Headroom))
}
