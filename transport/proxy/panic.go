package proxy

import (
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"runtime/debug"
)

// logPanics returns a handler that logs a panic in h as an error, and aborts the client's
// connection. http.Server would write the panic to its ErrorLog, which mostly holds client errors
// and is visible only with --log-level debug.
func logPanics(h http.Handler, log *slog.Logger) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer func() {
			p := recover()
			if p == nil {
				return
			}
			if err, ok := p.(error); !ok || !errors.Is(err, http.ErrAbortHandler) {
				log.Error("panic while serving a request; please report this bug",
					"method", forLog(r.Method), "path", forLog(r.URL.Path), "panic", fmt.Sprint(p), "stack", string(debug.Stack()))
			}
			panic(http.ErrAbortHandler)
		}()
		h.ServeHTTP(w, r)
	})
}
