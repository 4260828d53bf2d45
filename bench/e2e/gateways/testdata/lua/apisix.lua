-- Stand-ins for the plugins forward-auth and serverless-pre-function of APISIX 3.18.
local http = require("resty.http")
http.validates_headers = true

local function finish(status, body)
  ngx.status = status
  ngx.print(body or "")
  return ngx.exit(status)
end

-- APISIX sees the first value of a header, if it is among the first 100.
local function client_header(name)
  local values = ngx.req.get_headers()[name]
  return type(values) == "table" and values[1] or values
end

local function client_body()
  ngx.req.read_body()
  local path = ngx.req.get_body_file()
  if not path then
    return ngx.req.get_body_data()
  end
  local file = assert(io.open(path))
  local body = file:read("*a")
  file:close()
  return body
end

local function check_of(config)
  local check = { method = config.request_method or "GET", keepalive_pool = config.keepalive_pool, headers = {} }
  for _, name in ipairs(config.request_headers or {}) do
    check.headers[name] = client_header(name)
  end
  check.headers["X-Forwarded-For"] = ngx.var.remote_addr
  check.headers["X-Forwarded-Host"] = ngx.var.host
  check.headers["X-Forwarded-Method"] = ngx.req.get_method()
  check.headers["X-Forwarded-Proto"] = ngx.var.scheme
  check.headers["X-Forwarded-Uri"] = ngx.var.request_uri
  for name, template in pairs(config.extra_headers or {}) do
    check.headers[name] = template:gsub("%$([%w_]+)", function(variable) return ngx.var[variable] or "" end)
  end
  if check.method == "POST" then
    check.headers["Content-Encoding"] = client_header("Content-Encoding")
    check.body = client_body()
  end
  return check
end

local function forward_auth(config)
  local client = http.new()
  client:set_timeouts(config.timeout, config.timeout, config.timeout)
  local response = client:request_uri(config.uri, check_of(config))
  if not response then
    return config.allow_degradation or finish(config.status_on_error)
  end
  if response.status < 300 then
    for _, name in ipairs(config.upstream_headers) do
      ngx.req.set_header(name, response.headers[name])
    end
    return
  end
  for _, name in ipairs(config.client_headers) do
    ngx.header[name] = response.headers[name]
  end
  return finish(response.status, response.body)
end

return function(route)
  local before = route.plugins["serverless-pre-function"] or { functions = {} }
  return {
    forwards_upgrade = function() return route.enable_websocket end,
    access = function()
      for _, source in ipairs(before.functions) do
        local status, body = assert(loadstring(source))()(before, { matched_route = { value = route } })
        if status then
          return finish(status, body)
        end
      end
      forward_auth(route.plugins["forward-auth"])
    end,
    header_filter = function() end,
  }
end
