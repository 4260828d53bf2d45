// Package nodeapi is the HTTP client that commands use to call a node. It defines the flags for the
// address, token and TLS, and returns errors that say what to do. A process calls one node at a time.
package nodeapi

import (
	"bytes"
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/stint-limiter/stint/cmd/stint/internal/cli"
	"github.com/stint-limiter/stint/cmd/stint/internal/exit"
	"github.com/stint-limiter/stint/node/server"
	"github.com/stint-limiter/stint/transport/protocol/wire"
)

// Timeouts and the size limit of a response. LongWait covers pushes, which wait for unresponsive
// members.
const (
	ShortWait   = 5 * time.Second
	LongWait    = 20 * time.Second
	maxResponse = 256 << 20 // enough for 100,000 records of a few hundred bytes
)

// JSON sends request as JSON and decodes the reply into response. Either may be nil. It also
// returns the raw response body.
func JSON(wait time.Duration, method, path string, request, response any) ([]byte, error) {
	status, text, err := Send(wait, method, path, request)
	if err == nil && status != http.StatusOK {
		err = statusError(path, status, text)
	}
	if err != nil || response == nil {
		return text, err
	}
	if err := json.Unmarshal(text, response); err != nil {
		return nil, Unavailable("cannot parse the node's response: %w", err)
	}
	return text, nil
}

// Print gets a path and prints the response: raw with --json, otherwise formatted by write.
func Print[T any](wait time.Duration, path string, w io.Writer, write func(*T, io.Writer) error) error {
	var response T
	text, err := JSON(wait, http.MethodGet, path, nil, &response)
	switch {
	case err != nil:
		return err
	case target.asJSON:
		return PrintJSON(w, text)
	}
	return write(&response, w)
}

// PrintJSON prints a raw response.
func PrintJSON(w io.Writer, text []byte) error {
	_, err := fmt.Fprintf(w, "%s\n", bytes.TrimSpace(text))
	return err
}

// Send sends one request and returns the response, whatever its status. If a node on loopback
// requires TLS, Send retries with it, so `stint health` needs no new flags when a node gets a
// certificate.
func Send(wait time.Duration, method, path string, request any) (status int, response []byte, err error) {
	return send(wait, method, path, request, nil)
}

// Download gets a path and copies the response, which may be of any size, to w. It fails once the
// node has sent nothing for the duration stall.
func Download(stall time.Duration, path string, w io.Writer) error {
	status, text, err := send(stall, http.MethodGet, path, nil, w)
	if err == nil && status != http.StatusOK {
		err = statusError(path, status, text)
	}
	return err
}

// A watchedWriter postpones a timeout with each write.
type watchedWriter struct {
	io.Writer
	timeout *time.Timer
	wait    time.Duration
}

func (w watchedWriter) Write(part []byte) (int, error) {
	w.timeout.Reset(w.wait)
	return w.Writer.Write(part)
}

// send implements Send. If download is not nil, it gets the body of a successful response.
func send(wait time.Duration, method, path string, request any, download io.Writer) (status int, response []byte, err error) {
	var body []byte
	if request != nil {
		var text bytes.Buffer
		encoder := json.NewEncoder(&text)
		encoder.SetEscapeHTML(false) // six bytes for each & could take a push over the body limit
		if err := encoder.Encode(request); err != nil {
			return 0, nil, err
		}
		body = bytes.TrimSpace(text.Bytes())
	}
	client := http.Client{Timeout: wait, Transport: roundTripper}
	ctx, cancel := context.WithCancelCause(context.Background())
	defer cancel(nil)
	if download != nil {
		client.Timeout = 0
		timeout := time.AfterFunc(wait, func() { cancel(context.DeadlineExceeded) })
		defer timeout.Stop()
		download = watchedWriter{download, timeout, wait}
	}
	for page := nodeURL(target.address) + path; ; page = "https" + strings.TrimPrefix(page, "http") {
		req, err := http.NewRequestWithContext(ctx, method, page, bytes.NewReader(body))
		if err != nil {
			return 0, nil, err
		}
		req.Header.Set("Content-Type", "application/json")
		if target.token != "" {
			// Go does not forward this header when it is redirected to another host.
			req.Header.Set("Authorization", "Bearer "+target.token)
		}
		resp, err := client.Do(req)
		switch {
		case err == nil:
		case !wasDroppedForTLS(req, err):
			return 0, nil, connectionError(req.URL, wait, err)
		case cli.IsLoopback(req.URL.Hostname()):
			continue
		default:
			return 0, nil, connectionError(req.URL, wait, errRequiresTLS)
		}
		var response []byte
		if download != nil && resp.StatusCode == http.StatusOK {
			_, err = io.Copy(download, resp.Body)
		} else {
			response, err = io.ReadAll(io.LimitReader(resp.Body, maxResponse))
		}
		resp.Body.Close()
		isRefusedForTLS := resp.Request.URL.Scheme == "http" && requiresTLS(resp.StatusCode, response)
		switch {
		case err != nil && !isRefusedForTLS: // a reset may follow that refusal
			return 0, nil, connectionError(req.URL, wait, err)
		case !isRefusedForTLS:
			return resp.StatusCode, response, nil
		case !cli.IsLoopback(req.URL.Hostname()):
			return 0, nil, connectionError(req.URL, wait, errRequiresTLS)
		}
	}
}

var errRequiresTLS = errors.New("the node requires TLS; prefix its address with https://")

// wasDroppedForTLS reports whether a plaintext request lost its connection because the node serves
// TLS. net/http says so only for some methods, and not for DELETE. Its response may also be lost
// while a large body is sent. The node is asked, because a change must not be sent twice on a guess.
func wasDroppedForTLS(req *http.Request, err error) bool {
	var failure *url.Error
	if req.URL.Scheme != "http" || errors.Is(err, syscall.ECONNREFUSED) || (errors.As(err, &failure) && failure.Timeout()) {
		return false
	}
	probe, err := http.NewRequestWithContext(req.Context(), http.MethodGet, "http://"+req.URL.Host+"/readyz", nil)
	if err != nil {
		return false
	}
	resp, err := (&http.Client{Timeout: ShortWait, Transport: roundTripper}).Do(probe)
	if err != nil {
		return false
	}
	defer resp.Body.Close()
	text, _ := io.ReadAll(io.LimitReader(resp.Body, 1<<10)) // a reset may follow the text
	return requiresTLS(resp.StatusCode, text)
}

// requiresTLS reports whether a node rejected a plaintext request because it serves TLS. The admin
// port (net/http) says so in the body, and the check port with a status.
func requiresTLS(status int, response []byte) bool {
	return status == http.StatusUpgradeRequired ||
		(status == http.StatusBadRequest && bytes.HasPrefix(response, []byte("Client sent an HTTP request to an HTTPS server.")))
}

// nodeURL returns a node's base URL. addr is HOST, HOST:PORT or a URL. The port defaults to the
// admin port.
func nodeURL(addr string) string {
	addr = cli.WithPort(strings.TrimSuffix(addr, "/"), server.DefaultPort+server.AdminOffset)
	switch {
	case strings.Contains(addr, "://"):
		return addr
	case target.ca != "" || target.cert != "":
		return "https://" + addr
	}
	return "http://" + addr
}

// Unavailable returns an error with the exit code for an unreachable node.
func Unavailable(format string, args ...any) error {
	return exit.Unavailable.With(fmt.Errorf(format, args...))
}

// statusError converts a response other than 200 to an error.
func statusError(path string, status int, response []byte) error {
	page := nodeURL(target.address) + path
	var problem struct{ Detail string }
	switch {
	case status == http.StatusNotFound && path == wire.Path:
		return Unavailable("request to %s: 404 Not Found (is this a node's check port? The default is %d)", page, server.DefaultPort)
	case status == http.StatusNotFound:
		return Unavailable("request to %s: 404 Not Found (is this a node's admin port, "+
			"which is --port + 3? If the node runs an older release, point --admin at a newer one)", page)
	case json.Unmarshal(response, &problem) != nil || problem.Detail == "":
		return Unavailable("request to %s: %d %s", page, status, http.StatusText(status))
	}
	switch err := errors.New(problem.Detail); status {
	case http.StatusBadRequest: // the node explains what is wrong with the request
		return exit.Usage.With(err)
	case http.StatusForbidden:
		if path == wire.Path { // for a check, it means that nobody has decided
			return exit.Unavailable.With(err)
		}
		return exit.Usage.With(err)
	case http.StatusConflict:
		return exit.Failed.With(err)
	case http.StatusUnauthorized:
		return Unavailable("%w (pass a token with --token-from or STINT_TOKEN)", err)
	default:
		return exit.Unavailable.With(err)
	}
}

var errNoResponse = errors.New("no response")

// MayHaveArrived reports whether a request has timed out or lost its connection, so that the node may have acted on it.
func MayHaveArrived(err error) bool {
	causes := []error{errNoResponse, context.DeadlineExceeded, io.EOF, io.ErrUnexpectedEOF, syscall.ECONNRESET}
	return slices.ContainsFunc(causes, func(cause error) bool { return errors.Is(err, cause) })
}

// connectionError explains why a request got no response, and what to do.
func connectionError(page *url.URL, wait time.Duration, err error) error {
	var outer *url.Error
	if errors.As(err, &outer) {
		err = outer.Err // drop the URL, which the message below includes
	}
	hint := ""
	var unknown x509.UnknownAuthorityError
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		err, hint = errors.New("connection refused"), " (is a node running there? start one with: stint serve)"
		if !cli.IsLoopback(page.Hostname()) {
			hint = " (is a node running there, and does it listen on this address? Without --bind and --admin-bind, " +
				"a node listens on loopback only)"
		}
	case outer != nil && outer.Timeout():
		err, hint = fmt.Errorf("%w within %v", errNoResponse, wait.Round(time.Millisecond)),
			" (the node may be stalled, or a firewall may be dropping packets)"
	case errors.As(err, &unknown):
		hint = " (pass the CA certificate with --tls-ca)"
	}
	return Unavailable("request to %s://%s%s: %w%s", page.Scheme, page.Host, page.Path, err, hint)
}
