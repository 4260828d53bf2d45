//go:build e2e

package oracle

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/bench/try"
)

const (
	apiHost = "shop.example.com"
	// playTimeout only ends a scenario that hangs.
	playTimeout = 5 * time.Minute
)

// plays numbers the plays, because a later node may get the address of an earlier one.
var plays atomic.Int64

// A player sends the steps of one scenario to one side. Its methods fail through package try.
type player struct {
	ctx      context.Context
	side     *side
	scenario *scenario
	id       int64
	dir      string
	node     *proc.Node
	proxy    string // the address at which stint proxy listens
	client   *http.Client
}

// play returns the answers to the steps of a scenario.
func (s *side) play(ctx context.Context, sc *scenario) (answers []answer, err error) {
	defer try.Return(&err)
	ctx, cancel := context.WithTimeout(ctx, playTimeout)
	defer cancel()
	group := try.Get(proc.NewGroup())
	defer group.Close()
	files := sc.allFiles()
	tables := httptest.NewServer(http.FileServer(http.Dir(group.Dir)))
	defer tables.Close()
	files[servedFile] = strings.ReplaceAll(toYAML(sc.policy), tableServer, tables.URL)
	for name, text := range files {
		try.To(os.WriteFile(filepath.Join(group.Dir, name), []byte(text), 0o600))
	}
	// A new connection for each request cannot meet a server that is closing an idle one.
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true, DisableCompression: true}}
	p := &player{ctx: ctx, side: s, scenario: sc, id: plays.Add(1), dir: group.Dir, client: client}

	answers = []answer{p.take(sc.steps[0])}
	if answers[0].fields["exit"].text != "0" {
		return answers, nil
	}
	args := []string{"--policy", servedFile, "--patience", "100", "--data", filepath.Join(group.Dir, "data")}
	config := proc.ClusterConfig{Binary: s.binary, Nodes: 1, Args: args}
	if sc.via == viaProxy {
		p.proxy = try.Get(proc.FreeAddr())
		config.Proxy, config.Args = true, append(config.Args, "--listen", p.proxy, "--backend", s.backend)
	}
	cluster := try.Get(group.StartCluster(ctx, config))
	defer cluster.Kill() // a graceful stop takes seconds
	p.node = cluster.Nodes[0]
	for _, step := range sc.steps[1:] {
		answers = append(answers, p.take(step))
	}
	return answers, nil
}

func (p *player) take(s step) answer {
	a := newAnswer()
	var text string
	switch {
	case s.request != nil:
		return p.send(s.request)
	case s.check != nil:
		return p.check(s.check)
	case s.command != nil:
		var code int
		text, a.remark, code = p.run(s.command)
		a.set("exit", code)
	default:
		var response *http.Response
		response, text = p.call(http.MethodGet, p.node.Admin(), s.adminPath, nil, "")
		a.set("status", response.StatusCode)
	}
	switch s.output {
	case asProse:
		a.remark += text
	case asJSON:
		a.readJSON(text)
	case asSimulation:
		a.readSimulation(text)
	case asUsageJSON, asUsagePeriod:
		a.readUsageJSON(text, s.output == asUsageJSON)
	case asUsageCSV:
		a.readUsageCSV(text)
	}
	return a
}

func (p *player) run(args []string) (stdout, stderr string, code int) {
	cmd := exec.CommandContext(p.ctx, p.side.binary, args...)
	cmd.Dir = p.dir
	switch args[0] {
	case "policy":
		if slices.Contains([]string{"push", "rollback", "history", "remove", "list"}, args[1]) {
			cmd.Args = append(cmd.Args, "--admin", p.node.Admin())
		}
	case "check":
		cmd.Args = append(cmd.Args, "--addr", p.node.Checks())
	default:
		cmd.Args = append(cmd.Args, "--admin", p.node.Admin())
	}
	var out, problems strings.Builder
	cmd.Stdout, cmd.Stderr = &out, &problems
	if err, failure := cmd.Run(), (*exec.ExitError)(nil); !errors.As(err, &failure) {
		try.To(err)
	}
	return out.String(), problems.String(), cmd.ProcessState.ExitCode()
}

func (p *player) check(check object) answer {
	response, text := p.call(http.MethodPost, p.node.Checks(), "/v1/check", nil, toJSON(object{"checks": []object{check}, "timeout_ms": 10_000}))
	a := newAnswer()
	a.set("status", response.StatusCode)
	a.readJSON(text)
	return a
}

// send sends a request through the scenario's integration.
func (p *player) send(r *request) answer {
	headers := maps.Clone(r.headers)
	headers["Host"] = apiHost
	headers[statusHeader], headers[costHeader] = fmt.Sprint(r.status), fmt.Sprint(r.cost)
	var response *http.Response
	var body string
	switch via := p.scenario.via; via {
	case viaCheck:
		attributes := maps.Clone(r.attributes)
		maps.Copy(attributes, map[string]string{"method": r.method, "path": r.target, "host": apiHost})
		a := p.check(object{"attributes": attributes, "render": true})
		if status, ok := a.fields[".decisions.0.status"]; ok && a.status() == "200" {
			a.set("status", status.text)
		}
		return a
	case viaAuth:
		headers["X-Forwarded-Method"], headers["X-Forwarded-Uri"], headers["X-Forwarded-Host"] = r.method, r.target, apiHost
		delete(headers, "Host")
		response, body = p.call(http.MethodGet, p.node.Checks(), "/v1/auth?timeout_ms=10000", headers, "")
	case viaProxy:
		response, body = p.call(r.method, p.proxy, r.target, headers, r.body)
		p.awaitSettlement()
	default:
		headers[setupHeader] = toJSON(object{"node": p.node.Checks(), "callback": len(p.scenario.supplied) > 0, "limits": r.limits, "play": p.id})
		headers[sessionHeader] = toJSON(r.session)
		response, body = p.call(r.method, p.side.applications[via], r.target, headers, r.body)
		p.awaitSettlement()
	}
	a := newAnswer()
	a.readResponse(response.StatusCode, response.Header, body)
	return a
}

var awaitsResponse = regexp.MustCompile(`"outcomes"|"answer"| concurrent`)

var runningRequests = regexp.MustCompile(`(?m)^stint_rule_running\{.*\} [^0]`)

// awaitSettlement waits until the cost of the last request is final, which may be after its client has the response.
func (p *player) awaitSettlement() {
	if !awaitsResponse.MatchString(toJSON(p.scenario.rules())) {
		return
	}
	try.To(proc.Until(p.ctx, func() error {
		if _, metrics := p.call(http.MethodGet, p.node.Admin(), "/metrics", nil, ""); runningRequests.MatchString(metrics) {
			return errors.New("a request that has its response is still running")
		}
		return nil
	}))
}

// call returns the response with its body, which it has closed.
func (p *player) call(method, address, target string, headers map[string]string, body string) (*http.Response, string) {
	r := try.Get(http.NewRequestWithContext(p.ctx, method, "http://"+address+target, strings.NewReader(body)))
	for name, value := range headers {
		r.Header.Set(name, value)
	}
	r.Host = headers["Host"]
	response := try.Get(p.client.Do(r))
	defer response.Body.Close()
	return response, string(try.Get(io.ReadAll(response.Body)))
}
