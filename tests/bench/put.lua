-- wrk: PUT /v1/children/NAME over KEYS names, each with a spec that differs from the last one of its name.
-- wrk.format is called only once, because wrk shares the processors with the servers.
-- The names differ from those of apply_nowhere, because a PUT to a deployed workload is refused.
local keys = tonumber(os.getenv("KEYS") or "10000")
local body = '{"name":"p%05d","command":["/usr/bin/app","--port","8080"],"env":{"MODE":"prod","COUNT":"%07d"},' ..
  '"placement":{"require":["planet == mars"]}}'
local count, template = 0
function init()
  math.randomseed(os.time())
  local headers = { ["Content-Type"] = "application/json", Authorization = wrk.headers.Authorization }
  local sample = body:format(0, 0)
  template = wrk.format("PUT", "/v1/children/p%05d", headers, sample):sub(1, -#sample - 1) .. body
end
function request()
  count = (count + 1) % 1e7
  local key = math.random(0, keys - 1)
  return template:format(key, key, count)
end
