// Package tickettest has middleware that uses only the routes of package ticket, as that of another
// language does. The reference model and the ledger test send their requests through it.
package tickettest

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/stint-limiter/stint/transport/lifetime"
	"github.com/stint-limiter/stint/transport/protocol/ticket"
)

// A Post sends a JSON body to a route of some node, and decodes the response.
type Post func(path string, in, out any) error

// Middleware begins requests with begin, and makes all other calls with report. It fails closed.
func Middleware(begin, report Post, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		v, err := decide(begin, report, r)
		if err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		for name, value := range v.Headers {
			w.Header().Set(name, value)
		}
		if !v.Allowed {
			w.WriteHeader(v.Status)
			_, _ = io.WriteString(w, v.Body)
			return
		}
		for name, value := range v.RequestHeaders {
			r.Header.Del(name)
			if value != "" {
				r.Header.Set(name, value)
			}
		}
		if v.Ticket == "" {
			next.ServeHTTP(w, r)
			return
		}
		(&response{ResponseWriter: w, request: r, verdict: v, post: report}).serve(next)
	})
}

type attributesKey struct{}

// A Callback is the result of the middleware's function for attributes.
type Callback struct {
	Attributes         map[string]string
	Undefined, LeftOut []string
}

// WithCallback returns a copy of r for which the middleware's function has this result.
func WithCallback(r *http.Request, c Callback) *http.Request {
	attributes := map[string]string{ticket.LeftOutEntry: strings.Join(c.LeftOut, " "), ticket.UndefinedEntry: strings.Join(c.Undefined, " ")}
	maps.Copy(attributes, c.Attributes)
	return r.WithContext(context.WithValue(r.Context(), attributesKey{}, attributes))
}

func decide(begin, report Post, r *http.Request) (v ticket.Verdict, err error) {
	request := ticket.Request{Method: r.Method, Path: r.URL.RequestURI(), Headers: ticket.Headers{"Host": {r.Host}}, Size: r.ContentLength}
	maps.Copy(request.Headers, r.Header)
	request.Attributes, _ = r.Context().Value(attributesKey{}).(map[string]string)
	request.Peer, _, _ = net.SplitHostPort(r.RemoteAddr)
	if methods := formMethods(r); methods != nil {
		request.Headers[ticket.MethodEntry] = methods
	}
	v, err = call[ticket.Verdict](begin, ticket.BeginPath, "requests", request)
	if err == nil && v.SendBody > 0 {
		body, _ := io.ReadAll(r.Body)
		r.Body, r.ContentLength = io.NopCloser(bytes.NewReader(body)), int64(len(body))
		request.TooLong = r.ContentLength > v.SendBody
		if !request.TooLong {
			request.Body = new(string(body))
		}
		v, err = call[ticket.Verdict](begin, ticket.BeginPath, "requests", request)
	}
	for err == nil && v.Queued {
		if err := r.Context().Err(); err != nil {
			end(report, ticket.Report{Ticket: v.Ticket, Ending: lifetime.NotForwarded.String()})
			return v, err
		}
		v, err = call[ticket.Verdict](begin, ticket.WaitPath, "tickets", v.Ticket)
	}
	if err == nil && v.Error != "" {
		err = fmt.Errorf("the node cannot decide: %s", v.Error)
	}
	return v, err
}

// formMethods returns the values of _method in a form, and leaves the body for the application.
func formMethods(r *http.Request) []string {
	if r.Method != http.MethodPost || !strings.HasPrefix(r.Header.Get("Content-Type"), "application/x-www-form-urlencoded") {
		return nil
	}
	body, _ := io.ReadAll(r.Body)
	r.Body = io.NopCloser(bytes.NewReader(body))
	form, _ := url.ParseQuery(string(body))
	return form["_method"]
}

// call sends one item, and returns its answer.
func call[T any](post Post, path, list string, item any) (answer T, err error) {
	var out map[string][]T
	if err := post(path, map[string][]any{list: {item}}, &out); err != nil {
		return answer, err
	}
	for _, answers := range out {
		return answers[0], nil
	}
	return answer, fmt.Errorf("%s returned no answer", path)
}

// end repeats a report for a minute, until it has reached the request's owner.
func end(post Post, r ticket.Report) ticket.Result {
	for until := time.Now().Add(time.Minute); ; time.Sleep(time.Second) {
		result, err := call[ticket.Result](post, ticket.EndPath, "reports", r)
		if (err == nil && result.State != ticket.Unavailable) || time.Now().After(until) {
			return result
		}
	}
}

// A response observes the response to a request that has a ticket.
type response struct {
	http.ResponseWriter
	request *http.Request
	verdict ticket.Verdict
	post    Post
	status  int
	body    bytes.Buffer
}

func (a *response) Unwrap() http.ResponseWriter { return a.ResponseWriter }

func (a *response) serve(next http.Handler) {
	done := make(chan struct{})
	go a.renew(done)
	ending := lifetime.Cut
	defer func() {
		close(done)
		if a.request.Context().Err() != nil {
			ending = lifetime.Abandoned
		}
		last := a.report()
		last.Ending = ending.String()
		if a.verdict.ReportBody {
			last.Body = new(a.body.String())
		}
		end(a.post, last)
	}()
	next.ServeHTTP(a, a.request)
	ending = lifetime.Answered
	if a.request.Context().Err() == nil {
		a.WriteHeader(http.StatusOK)
	}
}

func (a *response) renew(done <-chan struct{}) {
	tick := time.NewTicker(time.Duration(a.verdict.RenewMs) * time.Millisecond)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			_, _ = call[ticket.Result](a.post, ticket.EndPath, "reports", ticket.Report{Ticket: a.verdict.Ticket, Running: true})
		case <-done:
			return
		}
	}
}

func (a *response) report() ticket.Report {
	return ticket.Report{
		Ticket: a.verdict.Ticket, Status: a.status, Headers: ticket.Headers(a.Header()),
		Sent: new(int64(a.body.Len())), Received: max(a.request.ContentLength, 0),
	}
}

func (a *response) WriteHeader(status int) {
	if a.status != 0 {
		return
	}
	a.status = status
	if a.verdict.ReportStart {
		start := a.report()
		start.Running = true
		result, _ := call[ticket.Result](a.post, ticket.EndPath, "reports", start) // the end has the status again
		for name, value := range result.Headers {
			a.Header().Set(name, value)
		}
	}
	a.ResponseWriter.WriteHeader(status)
}

func (a *response) Write(part []byte) (int, error) {
	a.WriteHeader(cmp.Or(a.status, http.StatusOK))
	a.body.Write(part)
	return a.ResponseWriter.Write(part)
}
