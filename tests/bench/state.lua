-- wrk: PUT of the stored states of KEYS sleeping keys, with values as large as those of etcd-put.lua.
-- Each value differs throughout from the one before it.
local keys = tonumber(os.getenv("KEYS") or "10000")
local count, head = 0
local function value() return '"' .. ("%06d"):format(count):rep(25) .. '"' end
function init()
  math.randomseed(os.time())
  local headers = { ["Content-Type"] = "application/json", Authorization = wrk.headers.Authorization }
  head = wrk.format("PUT", "/v1/services/store/keys/k%05d/state", headers, value()):sub(1, -#value() - 1)
end
function request()
  count = (count + 1) % 1e6
  return head:format(math.random(0, keys - 1)) .. value()
end
