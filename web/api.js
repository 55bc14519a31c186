// api.js — requests to /v1. A failure is an ApiError that carries the server's problem document.
// Every URL is relative to the page, so that a reverse proxy can serve it under a sub-path.

import {credentials, signInAgain} from './access.js';
import {element, syncClock} from './format.js';
import {fetchWithRetries} from './overload.js';

const stream_retry_ms = 7000; // store.js waits 8 s for a stream to begin
export const transfer_ms = 3600000;

export class ApiError extends Error {
  constructor(message, {status = 0, code = '', problem = null} = {}) {
    super(message);
    this.name = 'ApiError';
    this.status = status; // 0: no response came
    this.code = code;
    this.problem = problem;
  }
}

async function problemOf(response) {
  try {
    return JSON.parse(await response.text());
  } catch {
    return null;
  }
}

export async function errorOf(response) {
  const problem = await problemOf(response);
  // Every error of brood has a problem document, so this one is from a reverse proxy.
  if (!problem?.code && response.status >= 502) {
    return new ApiError(`the proxy in front of the server responded with ${response.status}`,
        {code: 'unreachable'});
  }
  const message =
      problem?.detail || problem?.title || `the server responded with status ${response.status}`;
  return new ApiError(message, {status: response.status, code: problem?.code ?? '', problem});
}

// fetch, with credentials. `timeoutMs` does not count while the user is asked for a token.
export async function send(path, {timeoutMs, ...options}) {
  const headers = {...await credentials(), ...options.headers};
  const signal = timeoutMs ? AbortSignal.timeout(timeoutMs) : options.signal;
  const response =
      await fetchWithRetries(path, {...options, headers, signal}, timeoutMs ?? stream_retry_ms);
  if (response.status === 401) signInAgain((await errorOf(response.clone())).message);
  return response;
}

// The body of a response that is not one JSON document.
export async function readText(path) {
  const response = await send(path, {timeoutMs: 15000});
  if (!response.ok) throw await errorOf(response);
  return response.text();
}

// Saves a response as a file. A plain link would lack the session's header, and would keep an
// interrupted file. The type is replaced, so that a tenant's HTML never opens in this page's origin.
export async function download(path, fileName) {
  const response = await send(path, {timeoutMs: transfer_ms});
  if (!response.ok) throw await errorOf(response);
  const href =
      URL.createObjectURL(new Blob([await response.blob()], {type: 'application/octet-stream'}));
  element('a', {href, download: fileName}).click();
  setTimeout(() => URL.revokeObjectURL(href), 60000);
}

// Calls `each({id, data})` for each server-sent event, until the response ends. EventSource cannot
// send a token.
export async function readEvents(response, each) {
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  let rest = '';
  for (let part; !(part = await reader.read()).done;) {
    const blocks = (rest + part.value).split('\n\n');
    rest = blocks.pop();
    for (const lines of blocks.map((block) => block.split('\n'))) {
      const field = (name) => lines.find((line) => line.startsWith(name))?.slice(name.length);
      if (field('data: ')) each({id: field('id: '), data: field('data: ')});
    }
  }
}

// Returns {body, index, leader}; body is null where there is none.
export async function request(method, path, {body, timeoutMs = 10000, headers = {}} = {}) {
  const options = {method, headers: {Accept: 'application/json', ...headers}, timeoutMs};
  if (body !== undefined) {
    const isYaml = typeof body === 'string';
    options.headers['Content-Type'] = isYaml ? 'application/yaml' : 'application/json';
    options.body = isYaml ? body : JSON.stringify(body);
  }
  let response;
  try {
    response = await send(path, options);
  } catch (error) {
    const late = error.name === 'TimeoutError';
    throw new ApiError(
        late ? `no response within ${timeoutMs / 1000} s` : 'this server cannot be reached',
        {code: late ? 'timeout' : 'unreachable'});
  }
  syncClock(response.headers.get('Date'));
  if (!response.ok) throw await errorOf(response);
  let text;
  try {
    text = await response.text();
  } catch {
    throw new ApiError('the response was interrupted', {code: 'unreachable'});
  }
  let parsed = null;
  if (text) {
    try {
      parsed = JSON.parse(text);
    } catch {
      throw new ApiError(
          `the response to ${method} ${path} is not JSON`, {status: response.status});
    }
  }
  return {
    body: parsed,
    index: Number(response.headers.get('X-Brood-Index') ?? 0) || 0,
    leader: response.headers.get('X-Brood-Leader') ?? ''
  };
}

// A read through the leader; without one, this server's own state, marked as stale.
export async function read(path, options = {}) {
  try {
    return {...await request('GET', path, options), stale: false};
  } catch (error) {
    const leaderless =
        error.code === 'no_leader' || error.code === 'unavailable' || error.code === 'timeout';
    if (!leaderless) throw error;
    const separator = path.includes('?') ? '&' : '?';
    return {...await request('GET', `${path}${separator}stale`, options), stale: true};
  }
}

// Every page of a list; `each(items, index)` is called as they come. Returns the first page's
// index.
export async function readPages(path, each) {
  let cursor = null;
  let first = null;
  do {
    const separator = path.includes('?') ? '&' : '?';
    const next = cursor === null ? '' : `&cursor=${encodeURIComponent(cursor)}`;
    const page = await read(`${path}${separator}limit=1000${next}`);
    first ??= page;
    each(page.body.items ?? [], first.index);
    cursor = page.body.next_cursor ?? null;
  } while (cursor !== null);
  return first;
}

export const applicationPath = (name) => `v1/applications/${encodeURIComponent(name)}`;
export const childPath = (name) => `v1/children/${encodeURIComponent(name)}`;
export const servicePath = (name) => `v1/services/${encodeURIComponent(name)}`;
export const nodePath = (name) => `v1/nodes/${encodeURIComponent(name)}`;
export const machinePath = (name) => `v1/machines/${encodeURIComponent(name)}`;
export const act = (path, body) => request('POST', path, {body, timeoutMs: 15000});
export const remove = (path) => request('DELETE', path, {timeoutMs: 15000});
