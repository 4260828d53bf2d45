package admin

import (
	"context"
	"net/http"
)

// Webhooks delivers the webhook events of policies.
type Webhooks interface {
	// Test sends a message to each webhook of the node's policies, once.
	Test(context.Context) []WebhookTest
	// Counts returns the number of events by policy and result, and how many are queued for each
	// policy.
	Counts() (results map[string]map[string]uint64, waiting map[string]int)
}

// testWebhooks sends a test event to each webhook.
func (a *api) testWebhooks(r *http.Request) (any, error) {
	if err := requireJSON(r); err != nil {
		return nil, err
	}
	return WebhookTests{append([]WebhookTest{}, a.Webhooks.Test(r.Context())...)}, nil
}
