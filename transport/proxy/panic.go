package proxy

import (
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"runtime/debug"
)

// logPanics returns a handler that logs a panic of h, and ends the client's connection. http.Server
// would end it too, but writes the panic to its ErrorLog, among the mistakes of clients, which the
// proxy's log has only with --log-level debug.
func logPanics(h http.Handler, log *slog.Logger) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer func() {
			p := recover()
			if p == nil {
				return
			}
			if err, ok := p.(error); !ok || !errors.Is(err, http.ErrAbortHandler) {
				log.Error("panic while serving a request; please report this bug", "method", forLog(r.Method), "path", forLog(r.URL.Path), "panic", fmt.Sprint(p), "stack", string(debug.Stack()))
			}
			panic(http.ErrAbortHandler)
		}()
		h.ServeHTTP(w, r)
	})
}
