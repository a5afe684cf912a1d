import { request } from 'node:http';

export interface ApiResponse {
  readonly status: number;
  /** The parsed body for JSON responses, or the raw text otherwise. */
  readonly body: unknown;
  readonly bytes: Buffer;
  readonly headers: Record<string, unknown>;
}

/** This is longer than the daemon's own request timeout, so it only ends a call that hangs. */
const TIMEOUT_MS = 120_000;

/**
 * Makes one Engine API request over a Unix socket. A buffer is sent as a tar archive, and any other body as JSON. This
 * costs about a tenth of a CLI call.
 */
export function apiCall(socketPath: string, method: string, path: string, body?: unknown): Promise<ApiResponse> {
  const isArchive = Buffer.isBuffer(body);
  return new Promise((resolve, reject) => {
    const headers = { 'content-type': isArchive ? 'application/x-tar' : 'application/json' };
    const call = request({ socketPath, method, path, headers }, (response) => {
      const chunks: Buffer[] = [];
      response.on('data', (chunk: Buffer) => chunks.push(chunk));
      response.on('error', reject);
      response.on('end', () => {
        const bytes = Buffer.concat(chunks);
        const text = bytes.toString();
        const isJson = String(response.headers['content-type']).includes('json') && text !== '';
        resolve({
          status: response.statusCode ?? 0,
          body: isJson ? JSON.parse(text) : text,
          bytes,
          headers: response.headers,
        });
      });
    });
    const timer = setTimeout(() => {
      reject(new Error(`${method} ${path} did not complete within ${TIMEOUT_MS} ms`));
      call.destroy();
    }, TIMEOUT_MS);
    call.on('close', () => clearTimeout(timer));
    call.on('error', reject);
    call.end(isArchive || body === undefined ? body : JSON.stringify(body));
  });
}

/** Like `apiCall`, but returns the body and throws if the status is not a success. */
export async function apiCallOk(socketPath: string, method: string, path: string, body?: unknown): Promise<unknown> {
  const response = await apiCall(socketPath, method, path, body);
  if (response.status < 300) return response.body;
  throw new Error(`${method} ${path} returned status ${response.status}: ${JSON.stringify(response.body)}`);
}
