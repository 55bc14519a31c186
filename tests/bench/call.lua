-- wrk: adds 1 to each of KEYS counters in turn. CALL_PATH has %d in place of a counter's number.
-- If IDEMPOTENT is "True", each call has a new Idempotency-Key. The numbers of responses and of
-- errors are written to the file RESULT.
local keys, count, template = tonumber(os.getenv("KEYS")), 0
function init()
  local headers = { ["Content-Type"] = "application/json", Authorization = wrk.headers.Authorization }
  if os.getenv("IDEMPOTENT") == "True" then headers["Idempotency-Key"] = "call-%d" end
  template = wrk.format("POST", os.getenv("CALL_PATH"), headers, "1")
end
function request()
  count = count + 1
  return template:format(count % keys, count)
end
function done(summary)
  local errors, file = summary.errors, assert(io.open(os.getenv("RESULT"), "w"))
  file:write(summary.requests, " ", errors.status + errors.read + errors.write + errors.timeout)
  file:close()
end
