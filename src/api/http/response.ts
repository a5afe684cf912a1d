import type { Duplex } from 'node:stream';

export { encodeJson } from '../../model/index.ts';

/** What a handler answers. The server writes it; handlers never touch the socket. */
export type ApiResponse =
  | { readonly kind: 'json'; readonly status: number; readonly body: unknown; readonly headers?: ResponseHeaders }
  | { readonly kind: 'text'; readonly status: number; readonly text: string; readonly headers?: ResponseHeaders }
  /** No body and no content type, as Docker answers updates and deletions. */
  | { readonly kind: 'empty'; readonly status: number; readonly headers?: ResponseHeaders }
  /** A complete body that is sent unchanged. `headers` must describe it. */
  | { readonly kind: 'bytes'; readonly status: number; readonly body: Buffer; readonly headers: ResponseHeaders }
  | ListResponse
  | UpgradeResponse
  | {
      readonly kind: 'stream';
      readonly status: number;
      readonly contentType?: string;
      readonly headers?: ResponseHeaders;
      /** Taken one by one, the next only when the client has read what came before. */
      readonly chunks: AsyncIterable<Uint8Array | string>;
    };

/** A JSON array that is encoded in slices, so that a large one does not hold up the process. */
export interface ListResponse {
  readonly kind: 'list';
  readonly status: 200;
  /** The API representations, computed lazily. `undefined` stands for an object that was filtered out. */
  readonly elements: Iterable<unknown>;
}

/** Switches the connection to a raw stream. */
export interface UpgradeResponse {
  readonly kind: 'upgrade';
  readonly status: number;
  readonly statusText: string;
  readonly headers: ResponseHeaders;
  /** Called after the headers have been written. `head` is what the client has sent beyond the request body. */
  takeOver(socket: Duplex, head: Buffer): Promise<void>;
}

export type ResponseHeaders = Readonly<Record<string, string | string[]>>;

export const json = (body: unknown, status = 200): ApiResponse => ({ kind: 'json', status, body });
export const empty = (status = 200): ApiResponse => ({ kind: 'empty', status });

/** A list of what `show` makes of each object; objects for which it gives `undefined` are left out. */
export function list<T>(objects: Iterable<T>, show: (object: T) => unknown): ApiResponse {
  // The references are copied at once: the store's live indexes may change between slices.
  const copied = Array.from(objects);
  return { kind: 'list', status: 200, elements: mapLazily(copied, show) };
}

function* mapLazily<T>(objects: readonly T[], show: (object: T) => unknown): Generator<unknown> {
  for (const object of objects) yield show(object);
}

/**
 * The same stream with its first item taken: what fails before it is an error with a status of its own, and a stream that was begun is
 * ended by whoever reads it.
 */
export async function begun<T>(stream: AsyncIterable<T>): Promise<AsyncIterable<T>> {
  const iterator = stream[Symbol.asyncIterator]();
  return continued(await iterator.next(), iterator);
}

async function* continued<T>(first: IteratorResult<T>, rest: AsyncIterator<T>): AsyncGenerator<T> {
  try {
    for (let next = first; next.done !== true; next = await rest.next()) yield next.value;
  } finally {
    await rest.return?.();
  }
}
