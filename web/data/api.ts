import { QueryClient, useQuery } from '@tanstack/react-query';

export const V1 = '/ruche/v1';
export const RETRY_MS = 1_000;
/** Nodes sample their usage at this interval. */
export const USAGE_MS = 10_000;

export const isLab = document.documentElement.dataset.mode === 'lab';
// A cluster can be reachable while the browser considers itself offline.
export const queries = new QueryClient({
  defaultOptions: { queries: { retry: false, networkMode: 'always' }, mutations: { networkMode: 'always' } },
});

export class ApiError extends Error {
  readonly status: number;

  constructor(status: number, message: string) {
    super(message);
    this.status = status;
  }
}

export const messageOf = (error: unknown) => (error instanceof Error ? error.message : String(error));
export const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));

/** Sends a request, and throws an `ApiError` if it is rejected. If the session has ended, the login page appears. */
export async function request(path: string, init?: RequestInit): Promise<Response> {
  const response = await fetch(path, init);
  if (response.ok) return response;
  // Reloading discards all data of the previous user.
  if (response.status === 401 && queries.getQueryData(['session'])) location.reload();
  const isJson = response.headers.get('content-type')?.includes('json');
  throw new ApiError(response.status, isJson ? (await response.json()).message : `HTTP status ${response.status}`);
}

export async function get<T>(path: string, signal: AbortSignal | null = null): Promise<T> {
  return (await request(path, { signal })).json();
}

export async function post<T = unknown>(path: string, body: object = {}): Promise<T> {
  const headers = { 'Content-Type': 'application/json' };
  const response = await request(path, { method: 'POST', headers, body: JSON.stringify(body) });
  return JSON.parse((await response.text()) || '{}');
}

/** Reads a document. It is read again every `everyMs`, after a failure, and whenever `version` changes. */
export function useApi<T>(path: string, { everyMs, version }: { everyMs?: number; version?: unknown } = {}) {
  return useQuery<T>({
    queryKey: [path, version],
    queryFn: ({ signal }) => get<T>(path, signal),
    refetchInterval: ({ state }) => (state.error ? 2 * RETRY_MS : (everyMs ?? false)),
    placeholderData: (previous, query) => (query?.queryKey[0] === path ? previous : undefined),
    gcTime: version === undefined ? 60_000 : 0,
  });
}

export async function* chunksOf({ body }: Response): AsyncGenerator<Uint8Array> {
  const reader = body?.getReader();
  for (let next = await reader?.read(); next?.value; next = await reader?.read()) yield next.value;
}

/** Yields the complete lines of each chunk of a response. */
export async function* linesOf(response: Response): AsyncGenerator<string[]> {
  const decoder = new TextDecoder();
  let partial = '';
  for await (const chunk of chunksOf(response)) {
    const lines = (partial + decoder.decode(chunk, { stream: true })).split('\n');
    partial = lines.pop() ?? '';
    yield lines.filter(Boolean);
  }
}
