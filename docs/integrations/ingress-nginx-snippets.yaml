nginx.ingress.kubernetes.io/configuration-snippet: |
  auth_request_set $stint_status $upstream_status;
  error_page 403 = @stint_limited;
  # For allowed responses. Repeat these three directives for each header in the policy.
  auth_request_set $stint_limit     $upstream_http_x_ratelimit_limit;
  auth_request_set $stint_remaining $upstream_http_x_ratelimit_remaining;
  add_header X-RateLimit-Limit     $stint_limit     always;
  add_header X-RateLimit-Remaining $stint_remaining always;
  proxy_hide_header X-RateLimit-Limit;      # hide your application's own values
  proxy_hide_header X-RateLimit-Remaining;
nginx.ingress.kubernetes.io/auth-snippet: |
  proxy_connect_timeout 2s;
  proxy_read_timeout 2s;
  error_page 502 503 504 = @stint_down;
nginx.ingress.kubernetes.io/server-snippet: |
  set $stint_status "";    # keeps the variable defined if the controller leaves out the first snippet
  location @stint_down {
    return 204;
  }
  location @stint_limited {
    if ($stint_status !~ 403) { return 403; }    # another access control has refused the request
    set $stint stint.default.svc.cluster.local:7070;
    proxy_pass http://$stint/v1/auth?denial=1;
    proxy_method GET;
    proxy_pass_request_body off;
    client_max_body_size 0;
    proxy_set_header Content-Length     "";
    proxy_set_header Stint-Token        TOKEN;
    proxy_set_header X-Original-Method  $request_method;
    proxy_set_header X-Original-URL     $scheme://$http_host$request_uri;
    proxy_set_header X-Forwarded-For    $remote_addr;
    proxy_set_header X-Forwarded-Method "";
    proxy_set_header X-Forwarded-Uri    "";
    proxy_set_header X-Forwarded-Host   $host;
    proxy_set_header X-Original-URI     "";
    proxy_set_header X-Original-Host    "";
    proxy_connect_timeout 2s;
    proxy_read_timeout 2s;
  }
