import { QueryClient, type QueryFilters, useQuery } from '@tanstack/react-query';
import { plainMessageOf } from '../../src/base/index.ts';
import type { StreamTransport } from '../../src/client/live/transport.ts';
import { type V1Request, v1 } from '../../src/contract/request.ts';
import type { Remedy } from './types.ts';

export { v1 };

export const USERS = v1('GET /users');
export const CREDENTIALS = v1('GET /credentials');
export const RETRY_MS = 1_000;
/** Nodes sample their usage at this interval. */
export const USAGE_MS = 10_000;

/** The name under which `localStorage` has the session key. Other ports of the host get the cookie, but not this key. */
export const SESSION_KEY = 'session-key';

export const isLab = document.documentElement.dataset.mode === 'lab';
// A cluster can be reachable while the browser considers itself offline.
export const queries = new QueryClient({
  defaultOptions: { queries: { retry: false, networkMode: 'always' }, mutations: { networkMode: 'always' } },
});

export class ApiError extends Error {
  readonly status: number;
  readonly remedies: readonly Remedy[];

  constructor(status: number, message: string, remedies: readonly Remedy[] = []) {
    super(message);
    this.status = status;
    this.remedies = remedies;
  }
}

/** No response has arrived, so the manager may or may not have carried out the request. */
export class ConnectionError extends Error {}

export const messageOf = (error: unknown) => (error instanceof Error ? error.message : String(error));
export const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));

/** Sends a request, and throws an `ApiError` if it is rejected. If the session has ended, the login page appears. */
export async function request(path: string, init?: RequestInit): Promise<Response> {
  const headers = { ...init?.headers, 'X-Ruche-Session-Key': localStorage.getItem(SESSION_KEY) ?? '' };
  const response = await fetch(path, { ...init, headers }).catch((cause: unknown) => {
    // Any other error is the reason of an aborted signal.
    throw cause instanceof TypeError ? new ConnectionError('the manager did not respond', { cause }) : cause;
  });
  if (response.ok) return response;
  if (response.status === 401 && queries.getQueryData(['session'])) {
    // Reloading discards all data of the previous user. On other paths, the status can also mean a wrong password.
    if (path === v1('GET /session').path) location.reload();
    else void queries.invalidateQueries({ queryKey: ['session'] }, { cancelRefetch: false });
  }
  const isJson = response.headers.get('content-type')?.includes('json');
  if (!isJson) throw new ApiError(response.status, `HTTP status ${response.status}`);
  const { message, Remedies } = await response.json();
  throw new ApiError(response.status, plainMessageOf(message), Remedies);
}

/** Sends a request for Ruche's own API. `get`, `post` and `remove` are for the Docker API. */
export async function send<T>({ method, path, body }: V1Request<T>): Promise<T> {
  return method === 'POST' ? post(path, body) : (await request(path, { method })).json();
}

export async function get<T>(path: string, signal: AbortSignal | null = null): Promise<T> {
  return (await request(path, { signal })).json();
}

export async function post<T = unknown>(path: string, body: object = {}): Promise<T> {
  const headers = { 'Content-Type': 'application/json' };
  const response = await request(path, { method: 'POST', headers, body: JSON.stringify(body) });
  return JSON.parse((await response.text()) || '{}');
}

export const remove = (path: string) => request(path, { method: 'DELETE' });

/** A `GET` request from `v1`, or a path of the Docker API. */
type Source<T> = V1Request<T> | string;
const pathOf = (source: Source<unknown>) => (typeof source === 'string' ? source : source.path);

/** Returns a function that reads a document again. Objects that the feed does not have need this after a change. */
export const refresh = (source: Source<unknown>) => () =>
  void queries.invalidateQueries({ queryKey: [pathOf(source)] });

/** Reads all documents again. A request to a manager that has lost its power would otherwise wait for minutes. */
export async function restartReads(): Promise<void> {
  // The other keys are those of plans and forms, which must not change while they are shown.
  const documents: QueryFilters = { predicate: ({ queryKey }) => String(queryKey[0]).startsWith('/') };
  await queries.cancelQueries(documents);
  await queries.invalidateQueries(documents);
}

/** Reads a document. It is read again every `everyMs`, after a failure, and whenever `version` changes. */
export function useApi<T>(
  source: Source<T>,
  { everyMs, version, enabled = true }: { everyMs?: number; version?: unknown; enabled?: boolean } = {},
) {
  const path = pathOf(source);
  return useQuery<T>({
    queryKey: [path, version],
    enabled,
    queryFn: ({ signal }) => get<T>(path, signal),
    refetchInterval: ({ state }) => (state.error ? 2 * RETRY_MS : (everyMs ?? false)),
    placeholderData: (previous, query) => (query?.queryKey[0] === path ? previous : undefined),
    gcTime: version === undefined ? 60_000 : 0,
  });
}

/**
 * Waits until the tab is visible, and then reads a stream until the tab is hidden or `signal` is aborted. A browser has
 * only six connections for all tabs of one server, so hidden tabs must release theirs.
 */
export async function whileVisible(signal: AbortSignal, read: (signal: AbortSignal) => Promise<void>): Promise<void> {
  if (document.hidden)
    await new Promise((resolve) => document.addEventListener('visibilitychange', resolve, { once: true }));
  const hidden = new AbortController();
  const either = AbortSignal.any([signal, hidden.signal]);
  document.addEventListener('visibilitychange', () => hidden.abort(), { signal: either });
  try {
    await read(either);
  } catch (error) {
    if (!either.aborted) throw error;
  } finally {
    hidden.abort();
  }
}

async function* chunksOf({ body }: Response): AsyncGenerator<Uint8Array> {
  const reader = body?.getReader();
  for (let next = await reader?.read(); next?.value; next = await reader?.read()) yield next.value;
}

/** The browser's transport for the feed, logs and events. */
export const streams: StreamTransport = {
  async open(path, signal) {
    const response = await request(path, { signal });
    return { contentType: response.headers.get('content-type') ?? undefined, chunks: chunksOf(response) };
  },
  whileActive: whileVisible,
};
