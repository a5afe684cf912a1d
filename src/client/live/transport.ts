// The dashboard and `ruche top` share this folder, so it uses only what both browsers and Node.js provide.

import { LineBuffer } from '../../base/index.ts';
export interface StreamResponse {
  readonly contentType: string | undefined;
  readonly chunks: AsyncIterable<Uint8Array>;
}

/** How a program reaches the API's streams. */
export interface StreamTransport {
  /** Sends a `GET` request. Rejects on an error status. An abort of `signal` also ends the body. */
  readonly open: (path: string, signal: AbortSignal) => Promise<StreamResponse>;
  /**
   * Runs `read` for one connection. It may delay the call, and it may end it early through the signal that it passes,
   * as a hidden browser tab does. It does not reject because of an abort.
   */
  readonly whileActive: (signal: AbortSignal, read: (signal: AbortSignal) => Promise<void>) => Promise<void>;
}

export function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

/**
 * Yields the lines that each chunk completes, without empty ones.
 *
 * @param maxPartialLength The number of characters of an incomplete line that are kept until the next chunk.
 */
export async function* linesOf(
  chunks: AsyncIterable<Uint8Array>,
  maxPartialLength = Number.POSITIVE_INFINITY,
): AsyncGenerator<string[]> {
  const decoder = new TextDecoder();
  const buffer = new LineBuffer(maxPartialLength);
  for await (const chunk of chunks) {
    const lines = buffer.push(decoder.decode(chunk, { stream: true }));
    yield lines.filter(Boolean);
  }
}
