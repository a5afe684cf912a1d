import { request } from 'node:http';

export interface ApiResponse {
  readonly status: number;
  // biome-ignore lint/suspicious/noExplicitAny: only tests inspect these Engine API responses
  readonly body: any;
}

/** Sends one API 1.51 request with a JSON body and returns the response. */
export type SendRequest = (method: string, path: string, body?: unknown) => Promise<ApiResponse>;

export function createRequester(socketPath: string): SendRequest {
  return (method, path, body) =>
    new Promise((resolve, reject) => {
      const call = request({ socketPath, method, path: `/v1.51${path}` }, (response) => {
        let text = '';
        response.setEncoding('utf8').on('data', (chunk: string) => {
          text += chunk;
        });
        response.once('end', () => {
          resolve({ status: response.statusCode ?? 0, body: text === '' ? undefined : JSON.parse(text) });
        });
      });
      call.once('error', reject);
      call.end(body === undefined ? undefined : JSON.stringify(body));
    });
}
