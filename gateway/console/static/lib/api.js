// Calls the HTTP API of the server that served the console. docs/reference/admin-api.md describes it.

/** An error of the API, with its reason, message and outcome. If the server does not answer, the reason is UNREACHABLE. */
export class ApiError extends Error {
  constructor(details) {
    super(details.message);
    Object.assign(this, details);
  }
}

/** Writes a path with names in it: path`/stores/${name}`. The server drops the _, which protects the names "." and "..". */
export const path = (parts, ...names) => parts.reduce((all, part, i) => `${all}_${encodeURIComponent(names[i - 1])}${part}`);

/** Reads something. It gives up after patience milliseconds. */
export function get(route, parameters = {}, patience = 30_000) {
  const query = new URLSearchParams(withoutEmpty(parameters)).toString();
  return request('GET', route + (query && '?' + query), {signal: AbortSignal.timeout(patience)});
}

/** Reads something for a live view. Without a leader, the server reports that soon, and the next refresh tries again. */
export const peek = (route, parameters) => get(route, {timeout: '4s', ...parameters}, 15_000);

/** Changes something. A long action calls progress about every second. signal ends the wait. */
export function post(route, parameters = {}, {progress, signal} = {}) {
  const headers = {'Content-Type': 'application/json', Accept: progress ? 'application/x-ndjson' : 'application/json'};
  return request('POST', route, {headers, signal, body: JSON.stringify(withoutEmpty(parameters))}, progress);
}

/** Lets the browser save an answer as a file, byte for byte. */
export async function save(route, parameters, file) {
  const url = URL.createObjectURL(await request('GET', `${route}?${new URLSearchParams(withoutEmpty(parameters))}`, {raw: true}));
  Object.assign(document.createElement('a'), {href: url, download: file}).click();
  setTimeout(() => URL.revokeObjectURL(url), 60_000);
}

export const remove = (route, {signal} = {}) => request('DELETE', route, {signal});

const withoutEmpty = parameters => Object.fromEntries(Object.entries(parameters).filter(([, value]) => value != null && value !== ''));

/** Writes ~ for % if a name has a character that needs an escape. Otherwise a proxy that decodes the path could lead to another object. */
function undecodable(route) {
  const [names] = route.split('?', 1);
  return names.includes('%') ? '/~' + names.replaceAll('~', '%7E').replaceAll('%', '~') + route.slice(names.length) : route;
}

async function request(method, route, {raw, ...options}, progress) {
  const outcome = method === 'GET' ? 'not_done' : 'unknown';
  let response, answer;
  try {
    response = await fetch('api/v1' + undecodable(route), {method, cache: 'no-store', ...options});
    if (raw && response.ok) return await response.blob();
    answer = response.headers.get('Content-Type')?.includes('ndjson') ? await lastLine(response, progress) : await response.json();
  } catch {
    // A proxy in front of a dead server answers with a page of its own.
    const message = response && !response.ok ? `The address answers with the HTTP status ${response.status}` : 'The server did not answer';
    throw new ApiError({reason: 'UNREACHABLE', message, outcome});
  }
  if (answer.error) throw new ApiError(answer.error);
  if (!response.ok) throw new ApiError({reason: 'UNREACHABLE', message: `The address answers with the HTTP status ${response.status}`, outcome});
  return answer;
}

async function lastLine(response, progress) {
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  for (let rest = ''; ;) {
    const {value, done} = await reader.read();
    if (done) throw new Error('the answer ended early');
    const lines = (rest + value).split('\n');
    rest = lines.pop();
    for (const line of lines.map(text => JSON.parse(text))) {
      if (!line.progress) return line.error ? line : line.result;
      progress(line.progress);
    }
  }
}
