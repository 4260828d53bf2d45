package policycmd

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/stint-limiter/stint/cmd/stint/internal/cli"
	"github.com/stint-limiter/stint/cmd/stint/internal/exit"
	"github.com/stint-limiter/stint/transport/dryrun"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/table"
)

// tryFlags describe the simulated request of `policy try`, `explain` and `key`. They are named
// after curl's flags.
type tryFlags struct {
	n           int
	every       time.Duration
	at          time.Time
	from        string
	direct      bool
	certFile    string
	principal   string
	headers     []string
	data        string
	claims      string
	attributes  []string
	hashKeyFile string
	descriptors []string
	domain      string
	messages    bool
	messageSize int64

	response        int // HTTP status; 0 if the backend does not respond
	responseHeaders []string
	responseData    string
}

func (f *tryFlags) register(cmd *cobra.Command) {
	cli.AddFlags(cmd.Flags(), "Request", func(fl *pflag.FlagSet) {
		cli.RequestFlags(fl, &f.headers, &f.data)
		fl.StringVar(&f.claims, "claims", "", "`JSON` Treat the request as if it had a valid JWT with these claims, or those in @FILE.")
		fl.StringArrayVar(&f.attributes, "attribute", nil, "`NAME=VALUE` Supply an attribute, as an application's middleware does. Repeatable.")
		fl.StringVar(&f.from, "from", "", "`IP` Send the request from this address. (default: 192.0.2.1)")
		fl.BoolVar(&f.direct, "direct", false,
			"Send the request straight to stint proxy, which trusts headers only from a trusted proxy. (default: a gateway has set them)")
		fl.StringVar(&f.certFile, "client-cert", "", "`FILE` Present the client certificate in this PEM file. It counts as verified.")
		fl.StringVar(&f.principal, "principal", "", "`NAME` Present a client certificate that Envoy reports only by this source.principal.")
		fl.TimeVar(&f.at, "at", time.Time{}, []string{time.RFC3339, "2006-01-02T15:04"},
			"`TIME` Send the first request at this time, such as 2027-01-31T22:30 (UTC) or 2027-01-31T22:30:00+01:00. (default: now)")
		fl.StringArrayVar(&f.descriptors, "descriptor", nil, "`'NAME=VALUE,…'` Send this Envoy rate limit descriptor instead of a URL.")
		fl.Int64Var(&f.messageSize, "message-size", defaultMessageSize, "`BYTES` Give each message of a WebSocket or a gRPC stream this size.")
		fl.StringVar(&f.domain, "domain", "", "`DOMAIN` Send this Envoy domain with the descriptor. It must match the policy's domain.")
	})
	cmd.Flags().StringVar(&f.hashKeyFile, "hash-key-file", "", hashKeyUsage)
}

const defaultMessageSize = 100

const hashKeyUsage = "`FILE` Hash secret attributes with the cluster's hash key in this file."

// args validates the arguments: FILE and the request, at least minArgs in all. With --descriptor
// there is no URL.
func (f *tryFlags) args(minArgs int) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(f.descriptors) == 0 {
			return cobra.RangeArgs(minArgs, 3)(cmd, args)
		}
		if len(args) > 1 {
			return fmt.Errorf("%s: a URL cannot be combined with --descriptor", strings.Join(args[1:], " "))
		}
		return cobra.ExactArgs(1)(cmd, args)
	}
}

// descriptorOptions builds the request from --descriptor.
func (f *tryFlags) descriptorOptions() (dryrun.TryOptions, error) {
	o := dryrun.TryOptions{N: f.n, Every: f.every, Now: f.at}
	if len(f.descriptors) > 1 {
		return o, errors.New("--descriptor can be given only once, because a rule matches one descriptor; try each separately")
	}
	if f.from != "" || len(f.headers) > 0 || f.data != "" || f.response != 0 || len(f.responseHeaders) > 0 || f.responseData != "" {
		return o, errors.New("--descriptor cannot be combined with --from, --header, --data or --answer, " +
			"because Envoy's rate limit filter sends only the descriptor")
	}
	if f.direct {
		return o, errors.New("--descriptor cannot be combined with --direct, because only Envoy sends a descriptor")
	}
	if f.certFile != "" || f.principal != "" {
		return o, errors.New("--descriptor cannot be combined with --client-cert or --principal; add the attribute to the descriptor")
	}
	if f.messages {
		return o, errors.New("--descriptor cannot be combined with --messages, because Envoy does not report messages")
	}
	if f.claims != "" {
		return o, errors.New("--descriptor cannot be combined with --claims: add the attributes to the descriptor instead")
	}
	if len(f.attributes) > 0 {
		return o, errors.New("--descriptor cannot be combined with --attribute: add the attributes to the descriptor instead")
	}
	var err error
	o.Descriptor, err = policy.ParseDescriptor(f.descriptors[0])
	if err != nil {
		return o, fmt.Errorf("--%w", err)
	}
	return o, nil
}

// options builds the request from the flags and METHOD URL.
func (f *tryFlags) options(args []string) (dryrun.TryOptions, error) {
	if len(f.descriptors) > 0 {
		return f.descriptorOptions()
	}
	if f.domain != "" {
		return dryrun.TryOptions{}, errors.New("--domain requires --descriptor")
	}
	method, url := http.MethodGet, args[len(args)-1]
	if len(args) > 1 {
		method = args[0]
	} else if f.data != "" {
		method = http.MethodPost // as curl does
	}
	o := dryrun.TryOptions{Method: strings.ToUpper(method), URL: url, N: f.n, Every: f.every, Now: f.at}
	o.Messages, o.MessageSize, o.Direct = f.messages, f.messageSize, f.direct
	if f.messageSize < 0 {
		return o, fmt.Errorf("--message-size %d: want a number of bytes", f.messageSize)
	}
	if f.messages && (f.data != "" || f.response != 0) {
		return o, errors.New("--messages cannot be combined with --data or --answer, because a message has only a size; use --message-size")
	}
	if f.from != "" {
		ip, err := netip.ParseAddr(f.from)
		if err != nil {
			return o, fmt.Errorf("--from %q: want an IP address: %w", f.from, err)
		}
		o.From = ip
	}
	var err error
	o.Header, err = cli.Headers("-H", f.headers)
	if err != nil {
		return o, err
	}
	o.Certificate, err = f.certificate()
	if err != nil {
		return o, err
	}
	o.Body, err = cli.TextOrFile("-d", f.data)
	if err != nil {
		return o, err
	}
	o.Claims, err = cli.TextOrFile("--claims", f.claims)
	if err != nil {
		return o, err
	}
	o.Attributes, err = attributesOf(f.attributes)
	if err != nil {
		return o, err
	}
	o.Answer, err = f.backendResponse()
	if err != nil {
		return o, err
	}
	cli.GuessContentType(o.Header, o.Body)
	return o, nil
}

// certificate returns the client certificate that the flags describe, or nil.
func (f *tryFlags) certificate() (request.Certificate, error) {
	if f.certFile == "" {
		return request.EnvoyCertificate(f.principal, ""), nil
	}
	if f.principal != "" {
		return nil, errors.New("--client-cert cannot be combined with --principal, because the certificate determines the principal")
	}
	text, err := cli.ReadFile("--client-cert", f.certFile)
	if err != nil {
		return nil, err
	}
	certificate, err := request.ParseCertificate(text)
	if err != nil {
		return nil, fmt.Errorf("--client-cert %s: %w", f.certFile, err)
	}
	return certificate, nil
}

// backendResponse returns the backend response that the flags describe, or nil.
func (f *tryFlags) backendResponse() (*dryrun.TryAnswer, error) {
	switch {
	case f.response == 0 && (f.responseData != "" || len(f.responseHeaders) > 0):
		return nil, errors.New("--answer-header and --answer-data require --answer STATUS")
	case f.response == 0:
		return nil, nil
	case f.response < 200 || f.response > 599:
		return nil, fmt.Errorf("--answer %d: want an HTTP status from 200 to 599", f.response)
	}
	header, err := cli.Headers("--answer-header", f.responseHeaders)
	if err != nil {
		return nil, err
	}
	body, err := cli.TextOrFile("--answer-data", f.responseData)
	return &dryrun.TryAnswer{Status: f.response, Header: header, Body: body}, err
}

func newPolicyTry() *cobra.Command {
	var f tryFlags
	cmd := &cobra.Command{
		Use:   "try FILE [METHOD] URL",
		Short: "Simulate requests against a policy and show the responses",
		Long: `Simulate requests against a policy, with the code that a node runs and in-memory
counters. Print the HTTP responses to the first request, the last allowed request and the first
denied request. No running node is needed.

To simulate a call from Envoy's rate limit filter, use --descriptor instead of a URL.`,
		Example: `  # Send requests until one is denied
  stint policy try api.yaml GET /verify
  stint policy try api.yaml POST /login -d email=a@b.example --from 203.0.113.9

  # Send 99 requests, one per second
  stint policy try api.yaml /items -H 'X-User-Id: 7' -n 99 --every 1s

  # Simulate failed logins
  stint policy try api.yaml POST /login --answer 401

  # Send messages of 4 kB on a WebSocket or a gRPC stream
  stint policy try api.yaml /ws --messages --message-size 4000

  # Simulate Envoy's rate limit filter
  stint policy try edge.yaml --descriptor path=/login,remote_address=203.0.113.9`,
		Args: f.args(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			f.messages = f.messages || cmd.Flags().Changed("message-size")
			return f.run(cmd, args, false, dryrun.Try)
		},
	}
	cmd.Flags().BoolVar(&f.messages, "messages", false,
		"Send messages on the WebSocket or gRPC stream that the request opens, instead of requests. --message-size implies it.")
	cmd.Flags().IntVarP(&f.n, "requests", "n", 0, "`N` Send this many requests. (default: until one is denied)")
	cmd.Flags().DurationVar(&f.every, "every", 0,
		"`DURATION` Space the requests this far apart in simulated time. (default: all at once)")
	f.register(cmd)
	cli.AddFlags(cmd.Flags(), "Backend response", func(fl *pflag.FlagSet) {
		fl.IntVar(&f.response, "answer", 0,
			"`STATUS` Simulate a backend response with this status after each request. (default: all requests stay in flight)")
		fl.StringArrayVar(&f.responseHeaders, "answer-header", nil, "`'Name: value'` Add a header to the backend response. Repeatable.")
		fl.StringVar(&f.responseData, "answer-data", "", "`BODY` Use this body, or the contents of @FILE, in the backend response.")
	})
	return cmd
}

func newPolicyExplain() *cobra.Command {
	var f tryFlags
	cmd := &cobra.Command{
		Use:   "explain FILE [METHOD] URL",
		Short: "Show which rules match a request, with their keys and limits",
		Example: `  stint policy explain api.yaml GET /search -H 'X-User-Id: 7'
  stint policy explain edge.yaml --descriptor remote_address=203.0.113.9`,
		Args: f.args(2),
		RunE: func(cmd *cobra.Command, args []string) error { return f.run(cmd, args, false, dryrun.Explain) },
	}
	f.register(cmd)
	return cmd
}

func newPolicyKey() *cobra.Command {
	var f tryFlags
	cmd := &cobra.Command{
		Use:   "key FILE [[METHOD] URL]",
		Short: "Print the keys of a request, for overrides and stint explain",
		Example: `  stint policy key api.yaml GET /search -H 'X-User-Id: 7'

  # Read a secret header from a file, to keep it out of the process list
  stint policy key api.yaml -H @headers.txt --hash-key-file hash.key`,
		Args: f.args(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 1 && len(f.descriptors) == 0 {
				args = append(args, "/")
			}
			return f.run(cmd, args, true, dryrun.Keys)
		},
	}
	f.register(cmd)
	return cmd
}

// run loads the policy and calls do with the request that the flags describe.
func (f *tryFlags) run(cmd *cobra.Command, args []string, plaintextSecrets bool, do func(*policy.Policy, dryrun.TryOptions, io.Writer) error) error {
	if args[0] == "-" && slices.Contains(f.headers, "@-") {
		return errors.New("the policy and -H @- cannot both be read from standard input; use a file for one of them")
	}
	o, err := f.options(args[1:])
	if err != nil {
		return err
	}
	p, err := loadPolicy(args[0], loadOptions{hashKeyFile: f.hashKeyFile, plaintextSecrets: plaintextSecrets, onDemand: true})
	if err != nil {
		return err
	}
	if f.domain != "" && f.domain != p.Domain() {
		return fmt.Errorf("--domain %q: the policy is for the domain %q, so Envoy would get an error", f.domain, p.Domain())
	}
	var output bytes.Buffer // it is wrong if the caller's rows turn out to be invalid
	err = do(p, o, &output)
	if problems := table.LateErrors(p.Tables()); problems.Err() {
		return exit.Failed.With(problems.WriteText(os.Stderr))
	}
	_, writeErr := output.WriteTo(cmd.OutOrStdout())
	return cmp.Or(err, writeErr)
}
