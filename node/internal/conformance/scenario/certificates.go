package scenario

import (
	"crypto/ed25519"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"math/big"
	"net/url"
	"slices"
	"time"

	"github.com/stint-limiter/stint/node/internal/conformance/model"
)

// A Client is a certificate as the model sees it, and as it is presented. It is self-signed, and
// the same in every run.
type Client struct {
	Model model.Certificate
	TLS   tls.Certificate
}

// Clients has the certificates of generated requests. For each field, some share its value.
var Clients = []Client{
	newClient(model.Certificate{CommonName: "ann", Organization: "Shop", DNSName: "ann", URI: "spiffe://shop.example/ann"}),
	newClient(model.Certificate{CommonName: "ann", Organization: "Shop", DNSName: "bob"}),
	newClient(model.Certificate{CommonName: "bob", Organization: "Shop", URI: "spiffe://shop.example/ann"}),
	newClient(model.Certificate{CommonName: "bob", Organization: "Bank", URI: "https://bank.example/bob"}),
	newClient(model.Certificate{CommonName: "corp-7", Organization: "Bank"}),
}

// ClientOf returns the client with a certificate.
func ClientOf(c *model.Certificate) *Client {
	return &Clients[slices.IndexFunc(Clients, func(client Client) bool { return client.Model == *c })]
}

func newClient(c model.Certificate) Client {
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1),
		Subject:      pkix.Name{CommonName: c.CommonName, Organization: []string{c.Organization}},
		NotBefore:    time.Unix(0, 0),
		NotAfter:     time.Date(2200, time.January, 1, 0, 0, 0, 0, time.UTC),
	}
	if c.DNSName != "" {
		template.DNSNames = []string{c.DNSName}
	}
	if c.URI != "" {
		template.URIs = []*url.URL{must(url.Parse(c.URI))}
	}
	seed := sha256.Sum256(fmt.Append(nil, c))
	key := ed25519.NewKeyFromSeed(seed[:])
	der := must(x509.CreateCertificate(nil, template, template, key.Public(), key))
	c.Fingerprint = fmt.Sprintf("%x", sha256.Sum256(der))
	return Client{c, tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: must(x509.ParseCertificate(der))}}
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err) // the inputs are constants
	}
	return value
}

// takeUserFromCertificate sometimes replaces the sources of the attribute `user`.
func (g *generator) takeUserFromCertificate() {
	if !g.has("user") || !g.chance(20) {
		return
	}
	field := func() string {
		return pick(g, "subject", "common_name", "common_name", "san", "spiffe_id", "fingerprint", "principal")
	}
	sources := from(model.FromCertificate, field())
	if g.chance(30) {
		sources = slices.Concat(from(model.FromCertificate, "spiffe_id"), sources)
	}
	g.Policy.Attribute("user").Sources = sources
}

func (g *generator) addCertificate(r *model.Request) {
	if g.Policy.ReadsCertificate() && g.chance(80) {
		certificate := pick(g, Clients...).Model
		r.Certificate = &certificate
	}
}
