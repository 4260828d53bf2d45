local http = require "resty.http"

-- Headers that are not copied: hop-by-hop headers, and those that the check sets itself.
local own = {}
for name in ([[connection keep-alive proxy-connection te trailer transfer-encoding upgrade expect
  host content-length content-type date stint-via stint-token
  x-forwarded-method x-forwarded-uri x-forwarded-host x-forwarded-for
  x-original-method x-original-uri x-original-url x-original-host]]):gmatch("%S+") do
  own[name] = true
end

local function without_own(headers)
  local rest = {}
  for name, value in pairs(headers) do
    if not own[name:lower()] then
      rest[name] = value
    end
  end
  return rest
end

-- Runs after the authentication plugins, like Kong's own rate-limiting plugin.
local Stint = { PRIORITY = 910, VERSION = "1.0.0" }

function Stint:access(conf)
  local all, cut = kong.request.get_headers(1000)      -- the default is only the first 100
  if cut then
    return kong.response.exit(431, "too many headers")  -- the caller's token could be in a dropped header
  end
  local headers = without_own(all)
  headers["Stint-Token"] = conf.token
  headers["Content-Type"] = all["content-type"]        -- identifies gRPC callers
  headers["X-Forwarded-Method"] = kong.request.get_method()
  headers["X-Forwarded-Uri"] = kong.request.get_path_with_query()
  headers["X-Forwarded-Host"] = kong.request.get_host()
  headers["X-Forwarded-For"] = kong.client.get_forwarded_ip()

  -- The size of the body, for request.size. It is empty if the request declares none.
  local size = all["transfer-encoding"] and "chunked" or tostring(all["content-length"] or ""):match("^%d*")
  local url = conf.url .. (conf.url:find("?", 1, true) and "&" or "?") .. "size=" .. size

  local client = http.new()
  client:set_timeouts(2000, 1000, 2000)
  local answer, err = client:request_uri(url, { method = "GET", headers = headers, keepalive_timeout = 60000, keepalive_pool = 32 })
  if not answer then
    kong.log.err("cannot reach Stint: ", err)
    if conf.fail_open then
      return
    end
    return kong.response.exit(503, "rate limiter is unreachable")
  end
  local limits = without_own(answer.headers)
  if answer.status < 300 then
    kong.ctx.plugin.limits = limits
    return
  end
  limits["Content-Type"] = answer.headers["Content-Type"]
  return kong.response.exit(answer.status, answer.body, limits)
end

function Stint:header_filter()
  if kong.ctx.plugin.limits then
    kong.response.set_headers(kong.ctx.plugin.limits)
  end
end

return Stint
