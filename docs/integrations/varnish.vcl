vcl 4.1;

backend default {
    .host = "127.0.0.1";
    .port = "8080";
}

sub vcl_recv {
    if (req.http.Upgrade ~ "(?i)^websocket$") {
        return (pipe);
    }
}

sub vcl_pipe {
    if (req.http.Upgrade) {
        set bereq.http.Upgrade = req.http.Upgrade;
        # Without "close", a client could send more requests through the pipe, with any X-Forwarded-For.
        set bereq.http.Connection = "upgrade, close";
    }
}

sub vcl_backend_response {
    # A cached response must not show one caller's quota to other callers.
    if (!beresp.uncacheable) {
        unset beresp.http.X-RateLimit-Limit;
        unset beresp.http.X-RateLimit-Remaining;
        unset beresp.http.X-RateLimit-Reset;
    }
}
