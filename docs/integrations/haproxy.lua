-- Headers that are not copied: hop-by-hop headers, and those that the check sets itself.
local own = {}
for name in ([[connection keep-alive proxy-connection te trailer transfer-encoding upgrade expect
	host content-length content-type date stint-via no-stint
	x-forwarded-method x-forwarded-uri x-forwarded-host x-forwarded-for
	x-original-method x-original-uri x-original-url x-original-host]]):gmatch("%S+") do
	own[name] = true
end

-- The check has a few more headers than the request, and must fit HAProxy's default limits of 101
-- headers and 15 kB. Beyond them the check fails, and HAProxy 2.6 can crash.
local max_headers, max_bytes = 90, 12000

-- Checks share the global maxconn with the clients, who would wait for them forever.
core.register_task(function()
	local clients = 0
	for name, frontend in pairs(core.frontends) do
		if name ~= "stint" and name ~= "GLOBAL" then -- the latter is the stats socket
			clients = clients + (frontend:get_stats().slim or 0)
		end
	end
	local all = core.get_info().Maxconn
	if 2 * clients >= all then
		core.Warning(("stint: HAProxy can deadlock, because its frontends accept %d of %d connections: "
			.. "set their maxconn to less than half in total"):format(clients, all))
	end
end)

core.register_action("ask-stint", { "http-req" }, function(txn)
	-- With abortonclose, HAProxy ends this action when the client leaves, but goes on with the request.
	txn:set_var("txn.check_aborted", true)
	if txn.f:req_fhdr_cnt() > max_headers or #txn.sf:req_hdrs() + #txn.sf:pathq() > max_bytes then
		return txn:done(txn:reply{ status = 431 })
	end
	local target = txn.sf:pathq() -- empty for OPTIONS *, and for a URL without a path
	local headers = {
		["x-forwarded-method"] = { txn.sf:method() },
		["x-forwarded-uri"]    = { target ~= "" and target or "/" },
		["x-forwarded-host"]   = { txn.sf:req_hdr("host") },
		["x-forwarded-for"]    = { txn.sf:src() },
	}
	for name, values in pairs(txn.http:req_get_headers()) do
		if not own[name] or name == "content-type" then -- it identifies gRPC callers
			headers[name] = {}
			for _, value in pairs(values) do
				table.insert(headers[name], value)
			end
		end
	end
	-- The size of the body, for request.size. It is empty if the request declares none.
	local size = (txn.sf:req_hdr("content-length") or ""):match("^%d*")
	if txn.f:req_hdr_cnt("transfer-encoding") > 0 then
		size = "chunked"
	end
	-- dst routes the check to the `listen stint` section. The host in the URL is not resolved.
	local answer = core.httpclient():get{ url = "http://stint/v1/auth?size=" .. size, dst = "abns@stint", headers = headers }
	txn:set_var("txn.check_aborted", false)
	if answer.status == 0 or answer.headers["no-stint"] then
		txn:set_var("txn.no_stint", true)
	elseif answer.status < 300 then
		txn:set_priv(answer.headers)
	else
		local reply = txn:reply{ status = answer.status, body = answer.body }
		for name, values in pairs(answer.headers) do
			if not own[name] or name == "content-type" then
				for _, value in pairs(values) do
					reply:add_header(name, value)
				end
			end
		end
		txn:done(reply)
	end
end)

core.register_action("say-limits", { "http-res" }, function(txn)
	for name, values in pairs(txn:get_priv() or {}) do
		if not own[name] then
			txn.http:res_del_header(name)
			for _, value in pairs(values) do
				txn.http:res_add_header(name, value)
			end
		end
	end
end)
