-- A stand-in for request_uri of lua-resty-http, on nginx's real sockets.
local http = {
  -- APISIX's fork of the library refuses to send a malformed header. Kong's sends it as it is.
  validates_headers = false,
}
local Client = {}
Client.__index = Client

function http.new()
  return setmetatable({ socket = ngx.socket.tcp() }, Client)
end

function Client:set_timeouts(connect, send, read)
  self.socket:settimeouts(connect, send, read)
end

local function encode(target, authority, params)
  local lines = { params.method .. " " .. target .. " HTTP/1.1", "Host: " .. authority }
  if params.method == "POST" then
    table.insert(lines, "Content-Length: " .. #(params.body or ""))
  end
  for name, values in pairs(params.headers) do
    for _, value in ipairs(type(values) == "table" and values or { values }) do
      if http.validates_headers and value:gsub("\t", ""):find("%c") then
        return nil, "invalid characters found in header value"
      end
      table.insert(lines, name .. ": " .. value)
    end
  end
  return table.concat(lines, "\r\n") .. "\r\n\r\n" .. (params.body or "")
end

-- Response headers are found by their name in any case.
local any_case = {
  __index = function(headers, wanted)
    for name, value in pairs(headers) do
      if name:lower() == wanted:lower() then
        return value
      end
    end
  end,
}

local function receive(socket)
  local head, err = socket:receiveuntil("\r\n\r\n")()
  if not head then
    return nil, err
  end
  local response = { status = tonumber(head:match("^HTTP/1%.1 (%d+)")), headers = setmetatable({}, any_case) }
  for name, value in head:gmatch("\r\n([^:]+): ([^\r]*)") do
    response.headers[name] = value
  end
  response.body, err = socket:receive(tonumber(response.headers["Content-Length"]))
  return response.body and response, err
end

function Client:request_uri(url, params)
  local host, port, target = url:match("^http://([^:]+):(%d+)(.*)$")
  local request, err = encode(target, host .. ":" .. port, params)
  local ok, response
  if request then
    ok, err = self.socket:connect(host, tonumber(port))
  end
  if ok then
    ok, err = self.socket:send(request)
  end
  if ok then
    response, err = receive(self.socket)
  end
  if response and response.headers["Connection"] ~= "close" then
    self.socket:setkeepalive(params.keepalive_timeout, params.keepalive_pool)
  else
    self.socket:close()
  end
  return response, err
end

return http
