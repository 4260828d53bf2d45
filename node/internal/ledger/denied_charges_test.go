//go:build e2e && !race

package ledger

import (
	"bytes"
	"io"
	"net/http"
	"testing"
	"time"
)

// asDeniedCharges relabels the assumed costs in reports, because the simulated cluster has no Envoy.
type asDeniedCharges struct{ http.RoundTripper }

func (a asDeniedCharges) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := a.RoundTripper.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	response.Body = io.NopCloser(bytes.NewReader(bytes.ReplaceAll(body, []byte("price_unknown"), []byte("charge_denied"))))
	return response, err
}

func TestTheGuidesJobBillsTheDeniedChargesOfARule(t *testing.T) {
	const flag = "--bill-denied=spend"
	runBusiness(t, byHeader, []*biller{newBiller(t, 0, billEstimates)}, func(b *business) {
		b.onDay(time.January, func() {
			b.signUp("ann", "bob")
			b.place(b.proxyAddress(), "ann", orders["dated"])()
			b.expectJob(fails, "held back: 153300 hits", flag) // a missing price is another cause
			b.expectJob(succeeds, "written off: 153300 hits", "--write-off")

			b.web.Transport = asDeniedCharges{b.web.Transport}
			b.place(b.proxyAddress(), "bob", orders["dated"])()
			b.expectJob(fails, "pass --bill-denied with this rule; if in advance, write them off", "--bill-denied=tokens")
			b.expectJob(succeeds, "sent: 153300 hits", flag)
			b.owed[inJanuary("bob")] = 153_300
			b.bill()
			b.loseState()
			b.expectJob(succeeds, "sent: 0 hits", flag)
		})
	})
}
