// overload.js — repeats requests that the server refuses as `overloaded`. Such a request was not
// executed, so this is also safe for writes.

const last_try_ms = 500; // with less time, a timeout would hide the reason for the refusals

async function isOverloaded(response) {
  if (response.status !== 429) return false;
  const problem = await response.clone().json().catch(() => null);
  return problem?.code === 'overloaded';
}

// Like fetch. Returns the last refusal if the next attempt would not fit into `limitMs`.
export async function fetchWithRetries(path, options, limitMs) {
  const deadline = performance.now() + limitMs - last_try_ms;
  for (;;) {
    const response = await fetch(path, {...options, cache: 'no-store'});
    if (!await isOverloaded(response)) return response;
    const seconds = Number(response.headers.get('Retry-After')) || 1;
    const pauseMs = 1000 * seconds * (1 + Math.random() / 2);
    if (performance.now() + pauseMs > deadline) return response;
    await new Promise((resolve) => setTimeout(resolve, pauseMs));
  }
}
