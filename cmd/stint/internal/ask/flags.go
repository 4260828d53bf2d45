package ask

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/stint-limiter/stint/cmd/stint/internal/cli"
	"github.com/stint-limiter/stint/transport/httpserver"
)

// asked is the node that this process asks, as the flags of its command say, and what it shows to the node. The node's own file with all tokens is another one than that
// of --token-from: --token-file of `stint serve`.
var asked struct {
	address       string // HOST:PORT, or a URL
	asJSON        bool   // print the answer as it came
	tokenFrom     string
	token         string // "": none
	ca, cert, key string
}

// AdminFlags adds the flags of a command that asks a node's admin port.
func AdminFlags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&asked.address, "admin", "127.0.0.1:7073", "`HOST:PORT` of any node's admin")
	Flags(cmd)
}

// JSONFlag adds --json. more is what is special about it.
func JSONFlag(cmd *cobra.Command, more string) {
	cmd.Flags().BoolVar(&asked.asJSON, "json", false, "print the node's answer as it came"+more)
}

// Flags adds the flags for TLS and the token, which a command needs to ask a node.
func Flags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVar(&asked.ca, "tls-ca", "", "`FILE` with the authorities that sign the nodes' certificates (default: this system's; over loopback any certificate will do)")
	f.StringVar(&asked.cert, "tls-cert", "", "`FILE` with your certificate, if the node wants one")
	f.StringVar(&asked.key, "tls-key", "", "`FILE` with the key of your certificate (default: that of --tls-cert)")
	f.StringVar(&asked.tokenFrom, "token-from", "", "`FILE` with your token, if the node wants one (default: the variable STINT_TOKEN)")
}

// AsJSON reports whether the command is to print the node's answer as it came.
func AsJSON() bool { return asked.asJSON }

// At names the node to ask, for a command without --admin.
func At(address string) { asked.address = address }

// ReadCredentials reads the token, and the files for TLS. It comes before the first question.
func ReadCredentials() (err error) {
	if asked.token, err = readToken(); err != nil {
		return err
	}
	return settleTLS()
}

// maxToken is more than any token has, in bytes.
const maxToken = 4 << 10

// readToken returns the token to send, or "" if there is none.
func readToken() (string, error) {
	if asked.tokenFrom == "" {
		return strings.TrimSpace(os.Getenv("STINT_TOKEN")), nil
	}
	text, err := cli.ReadFile("--token-from", asked.tokenFrom)
	if err != nil {
		return "", err
	}
	token := strings.TrimSpace(string(text))
	if token == "" || len(token) > maxToken || strings.ContainsAny(token, " \t\r\n") {
		return "", fmt.Errorf("--token-from %s: want a file with one token and nothing else; the nodes' --token-file is another one", asked.tokenFrom)
	}
	return token, nil
}

// toNodes carries the requests of commands. settleTLS sets it.
var toNodes http.RoundTripper

// A nodeTransport checks the certificates of nodes on other machines.
type nodeTransport struct{ far, near *http.Transport }

func (t *nodeTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	if cli.IsLoopback(req.URL.Hostname()) {
		return t.near.RoundTrip(req)
	}
	return t.far.RoundTrip(req)
}

// settleTLS reads the files of the TLS flags.
func settleTLS() error {
	far := http.DefaultTransport.(*http.Transport).Clone()
	far.TLSClientConfig = &tls.Config{MinVersion: tls.VersionTLS12}
	if asked.cert != "" {
		key := cmp.Or(asked.key, asked.cert)
		cert, err := cli.ReadFile("--tls-cert", asked.cert)
		if err != nil {
			return err
		}
		ofKey, err := cli.ReadFile("--tls-key", key)
		if err != nil {
			return err
		}
		pair, err := httpserver.KeyPair(httpserver.KeyFile{Path: asked.cert, Text: cert}, httpserver.KeyFile{Path: key, Text: ofKey})
		if err != nil {
			return fmt.Errorf("--tls-cert %s with --tls-key %s: %w", asked.cert, key, err)
		}
		far.TLSClientConfig.Certificates = []tls.Certificate{pair}
	}
	if asked.ca != "" {
		text, err := cli.ReadFile("--tls-ca", asked.ca)
		if err != nil {
			return err
		}
		far.TLSClientConfig.RootCAs = x509.NewCertPool()
		if !far.TLSClientConfig.RootCAs.AppendCertsFromPEM(text) {
			return fmt.Errorf("--tls-ca %s: there is no certificate in it (want PEM, with the line -----BEGIN CERTIFICATE-----)", asked.ca)
		}
	}
	near := far.Clone()
	near.TLSClientConfig.InsecureSkipVerify = asked.ca == "" // whoever can answer on this machine's loopback could do so without TLS too
	toNodes = &nodeTransport{far, near}
	return nil
}
