-- wrk: creates the sleeping keys user-FIRST to user-LAST of the service "room", each with a small state, and then
-- repeats them.
local first, last = tonumber(os.getenv("FIRST")), tonumber(os.getenv("LAST"))
local count, template = 0
function init()
  local headers = { ["Content-Type"] = "application/json" }
  template = wrk.format("PUT", "/v1/services/room/keys/user-%d/state", headers, '{"total":1234}')
end
function request()
  count = count + 1
  return template:format(first + count % (last - first + 1))
end
