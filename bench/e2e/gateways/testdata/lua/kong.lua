-- Stand-ins for the functions of Kong 3.10 that the plugin calls (kong/pdk in its source).
local function exit(status, body, headers)
  ngx.status = status
  for name, value in pairs(headers or {}) do
    ngx.header[name] = value
  end
  ngx.header["Content-Length"] = #body
  ngx.print(body)
  return ngx.exit(status)
end

local function set_headers(headers)
  for name, value in pairs(headers) do
    ngx.header[name] = value
  end
end

rawset(_G, "kong", {
  request = {
    get_method = ngx.req.get_method,
    get_headers = ngx.req.get_headers,
    get_path_with_query = function() return ngx.var.request_uri end,
    get_host = function() return ngx.var.host end,
  },
  client = { get_forwarded_ip = function() return ngx.var.remote_addr end },
  log = { err = function(...) ngx.log(ngx.ERR, ...) end },
  response = { exit = exit, set_headers = set_headers },
  ctx = setmetatable({}, { __index = function() return ngx.ctx end }), -- kong.ctx.plugin lasts for one request
})

-- with_defaults checks a configuration against the plugin's schema.
local function with_defaults(given)
  local config = {}
  for _, field in ipairs(require("schema").fields[1].config.fields) do
    local name, rules = next(field)
    config[name] = given[name]
    if config[name] == nil then
      config[name] = rules.default
    end
    assert(config[name] ~= nil or not rules.required, name .. " is required")
  end
  for name in pairs(given) do
    assert(config[name] ~= nil, "the schema has no field " .. name)
  end
  return config
end

return function(given)
  local plugin, config = require("handler"), with_defaults(given)
  return {
    forwards_upgrade = function(to) return to:lower() == "websocket" end,
    access = function() plugin:access(config) end,
    header_filter = function() plugin:header_filter(config) end,
  }
end
