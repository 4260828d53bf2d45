package policycmd

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/stint-limiter/stint/cmd/stint/internal/cli"
	"github.com/stint-limiter/stint/transport/policy"
)

// tryFlags are the made-up request of `policy try` and its relations, in curl's words.
type tryFlags struct {
	n           int
	every       time.Duration
	at          time.Time
	from        string
	headers     []string
	data        string
	hashKeyFile string
	descriptors []string
	domain      string

	answer        int // the status; 0: the API has not answered
	answerHeaders []string
	answerData    string
}

func (f *tryFlags) register(cmd *cobra.Command) {
	fl := cmd.Flags()
	fl.TimeVar(&f.at, "at", time.Time{}, []string{time.RFC3339, "2006-01-02T15:04"}, "`TIME` of the first request, such as 2027-01-31T22:30 in UTC, or 2027-01-31T22:30:00+01:00 (default: now)")
	fl.StringVar(&f.from, "from", "", "`IP` that the request comes from (default 192.0.2.1)")
	fl.StringArrayVarP(&f.headers, "header", "H", nil, "`'Name: value'`, or @FILE with a header on each line, so that no list of processes shows a secret; @- is standard input; repeatable")
	fl.StringVarP(&f.data, "data", "d", "", "`BODY`, or @FILE; the method is then POST, unless you name one")
	fl.StringArrayVar(&f.descriptors, "descriptor", nil, "`'NAME=VALUE,…'`, as Envoy's rate limit filter describes the request, in place of a URL")
	fl.StringVar(&f.domain, "domain", "", "`DOMAIN` that the filter names with it; it must be that of the policy")
	fl.StringVar(&f.hashKeyFile, "hash-key-file", "", "`FILE` with the cluster's hash key, which secrets are hashed with")
}

// args wants FILE, and then the request: at least `least` arguments in all. With --descriptor there is no URL.
func (f *tryFlags) args(least int) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(f.descriptors) == 0 {
			return cobra.RangeArgs(least, 3)(cmd, args)
		}
		if len(args) > 1 {
			return fmt.Errorf("%s: Envoy sends a descriptor in place of a URL, so leave one of them out", strings.Join(args[1:], " "))
		}
		return cobra.ExactArgs(1)(cmd, args)
	}
}

// described makes the request of --descriptor.
func (f *tryFlags) described() (policy.TryOptions, error) {
	o := policy.TryOptions{N: f.n, Every: f.every, Now: f.at}
	if len(f.descriptors) > 1 {
		return o, errors.New("--descriptor is there twice: a rule is for one descriptor, so try one after the other")
	}
	if f.from != "" || len(f.headers) > 0 || f.data != "" || f.answer != 0 || len(f.answerHeaders) > 0 || f.answerData != "" {
		return o, errors.New("--descriptor is all that Envoy's rate limit filter says of a request: leave out the address, headers, the body and the API's answer")
	}
	var err error
	if o.Descriptor, err = policy.ParseDescriptor(f.descriptors[0]); err != nil {
		return o, fmt.Errorf("--%w", err)
	}
	return o, nil
}

// options makes the request of the flags and METHOD URL.
func (f *tryFlags) options(args []string) (policy.TryOptions, error) {
	if len(f.descriptors) > 0 {
		return f.described()
	}
	if f.domain != "" {
		return policy.TryOptions{}, errors.New("--domain is for requests with a --descriptor")
	}
	method, url := http.MethodGet, args[len(args)-1]
	if len(args) > 1 {
		method = args[0]
	} else if f.data != "" {
		method = http.MethodPost // as curl does
	}
	o := policy.TryOptions{Method: strings.ToUpper(method), URL: url, N: f.n, Every: f.every, Now: f.at}
	if f.from != "" {
		ip, err := netip.ParseAddr(f.from)
		if err != nil {
			return o, fmt.Errorf("--from %q: want an IP address: %w", f.from, err)
		}
		o.From = ip
	}
	var err error
	if o.Header, err = headersOf("-H", f.headers); err != nil {
		return o, err
	}
	if o.Body, err = cli.TextOrFile("-d", f.data); err != nil {
		return o, err
	}
	if o.Answer, err = f.apiAnswer(); err != nil {
		return o, err
	}
	if o.Body != nil && o.Header.Get("Content-Type") == "" {
		kind := "application/x-www-form-urlencoded"
		if strings.HasPrefix(strings.TrimSpace(string(o.Body)), "{") {
			kind = "application/json"
		}
		o.Header.Set("Content-Type", kind)
	}
	return o, nil
}

// apiAnswer returns the answer of the API that the flags describe, or nil.
func (f *tryFlags) apiAnswer() (*policy.TryAnswer, error) {
	switch {
	case f.answer == 0 && (f.answerData != "" || len(f.answerHeaders) > 0):
		return nil, errors.New("--answer is missing: the status of the answer with this header or body")
	case f.answer == 0:
		return nil, nil
	case f.answer < 200 || f.answer > 599:
		return nil, fmt.Errorf("--answer %d: want the status of an answer, 200 to 599", f.answer)
	}
	header, err := headersOf("--answer-header", f.answerHeaders)
	if err != nil {
		return nil, err
	}
	body, err := cli.TextOrFile("--answer-data", f.answerData)
	return &policy.TryAnswer{Status: f.answer, Header: header, Body: body}, err
}

// headersOf reads the values of a flag: 'Name: value', or @FILE with a header on each line. No message has a header of a file: it may be a secret.
func headersOf(flag string, values []string) (http.Header, error) {
	headers := http.Header{}
	for _, value := range values {
		text, err := cli.TextOrFile(flag, value)
		if err != nil {
			return nil, err
		}
		inFile := strings.HasPrefix(value, "@")
		for i, line := range strings.Split(string(text), "\n") {
			name, content, ok := strings.Cut(line, ":")
			switch {
			case ok && name != "":
				headers.Add(strings.TrimSpace(name), strings.TrimSpace(content))
			case !inFile:
				return nil, fmt.Errorf("%s %q: want 'Name: value' or @FILE", flag, value)
			case strings.TrimSpace(line) != "":
				return nil, fmt.Errorf("%s %s: line %d: want Name: value", flag, value, i+1)
			}
		}
	}
	return headers, nil
}

func newPolicyTry() *cobra.Command {
	var f tryFlags
	cmd := &cobra.Command{
		Use:   "try FILE [METHOD] URL",
		Short: "Send made-up requests through a policy, and show the answers",
		Long: `Sends made-up requests through the code that a node runs, over lines in memory, and prints the first answer, the
last allowed and the first denied as HTTP. --descriptor stands for a request of Envoy's rate limit filter, which has no URL.`,
		Example: `  stint policy try api.yaml GET /verify
  stint policy try api.yaml POST /login -d email=a@b.example --from 203.0.113.9
  stint policy try api.yaml /items?seller=42 -H 'X-User-Id: 7' -n 99 --every 1s
  stint policy try api.yaml POST /login --answer 401
  stint policy try edge.yaml --descriptor path=/login,remote_address=203.0.113.9`,
		Args: f.args(2),
		RunE: func(cmd *cobra.Command, args []string) error { return f.run(cmd, args, false, policy.Try) },
	}
	cmd.Flags().IntVarP(&f.n, "requests", "n", 0, "how many requests (default: until one is denied)")
	cmd.Flags().DurationVar(&f.every, "every", 0, "time between them (default: all at once)")
	cmd.Flags().IntVar(&f.answer, "answer", 0, "`STATUS` of your API's answer to each request, before the next one comes (default: no request has an answer yet)")
	cmd.Flags().StringArrayVar(&f.answerHeaders, "answer-header", nil, "`'Name: value'` of that answer; repeatable")
	cmd.Flags().StringVar(&f.answerData, "answer-data", "", "`BODY` of that answer, or @FILE")
	f.register(cmd)
	return cmd
}

func newPolicyExplain() *cobra.Command {
	var f tryFlags
	cmd := &cobra.Command{
		Use:   "explain FILE [METHOD] URL",
		Short: "Say which rules match a request, by what they count it, and why",
		Args:  f.args(2),
		RunE:  func(cmd *cobra.Command, args []string) error { return f.run(cmd, args, false, policy.Explain) },
	}
	f.register(cmd)
	return cmd
}

func newPolicyKey() *cobra.Command {
	var f tryFlags
	cmd := &cobra.Command{
		Use:   "key FILE [[METHOD] URL]",
		Short: "Print the keys of a request, for overrides and /v1/explain",
		Args:  f.args(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 1 && len(f.descriptors) == 0 {
				args = append(args, "/")
			}
			return f.run(cmd, args, true, policy.Keys)
		},
	}
	f.register(cmd)
	return cmd
}

// run does one of the policy's own commands to the request of the flags.
func (f *tryFlags) run(cmd *cobra.Command, args []string, inClear bool, do func(*policy.Policy, policy.TryOptions, io.Writer) error) error {
	if args[0] == "-" && slices.Contains(f.headers, "@-") {
		return errors.New("the policy and -H @- are both standard input: name a file for one of them")
	}
	o, err := f.options(args[1:])
	if err != nil {
		return err
	}
	p, err := onePolicy(args[0], f.hashKeyFile, inClear)
	if err != nil {
		return err
	}
	if f.domain != "" && f.domain != p.Domain() {
		return fmt.Errorf("--domain %q: the policy is for the domain %q, so Envoy would get an error", f.domain, p.Domain())
	}
	return do(p, o, cmd.OutOrStdout())
}
