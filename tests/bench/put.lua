-- wrk: PUT /v1/children/NAME over KEYS names, each with a spec that differs from the last one of its name.
local keys = tonumber(os.getenv("KEYS") or "10000")
local headers = { ["Content-Type"] = "application/json", Authorization = wrk.headers.Authorization }
local count = 0
function init() math.randomseed(os.time()) end
function request()
  count = count + 1
  local name = string.format("k%05d", math.random(0, keys - 1))
  return wrk.format("PUT", "/v1/children/" .. name, headers, '{"name":"' .. name ..
    '","command":["/usr/bin/app","--port","8080"],"env":{"MODE":"prod","COUNT":"' .. count ..
    '"},"placement":{"require":["planet == mars"]}}')
end
