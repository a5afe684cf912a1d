import { STATUS_CODES } from 'node:http';
import type { Duplex } from 'node:stream';
import { json, type ResponseHeaders } from './response.ts';
import { type SerializedResponse, serialize } from './response-writer.ts';

/** A client that has its answer may go on sending what nobody reads for this long, ms: cut at once, it would not see the answer. */
export const LINGER_MS = 5_000;

/** An error as it stands in an answer. */
interface Words {
  readonly status: number;
  readonly message: string;
}

/** What the parser reports, by its code. */
const wordsOf: Readonly<Record<string, Words>> = {
  ERR_HTTP_REQUEST_TIMEOUT: { status: 408, message: 'the request did not arrive in time' },
  HPE_HEADER_OVERFLOW: { status: 431, message: 'the headers are too large' },
  // Go's words for a connection that closed within what it had announced: Docker answers a cut body so.
  HPE_INVALID_EOF_STATE: { status: 400, message: 'the request ended early: unexpected EOF' },
  HPE_CHUNK_EXTENSIONS_OVERFLOW: { status: 413, message: 'the chunk extensions are too large' },
};

/**
 * Answers what is no HTTP request, in JSON as every error, and ends the connection. `isAnswered` says that an answer to an earlier
 * request of this connection has begun, into which nothing may be written: it is cut off.
 */
export function answerClientError(
  error: Error & { readonly code?: string },
  socket: Duplex,
  { isAnswered, standard }: { readonly isAnswered: boolean; readonly standard: ResponseHeaders },
): void {
  // The parser reports again whatever comes after its first report.
  if (socket.writableEnded) return;
  if (isAnswered || !socket.writable || error.code === 'ECONNRESET') return void socket.destroy();
  const { status, message } = wordsOf[error.code ?? ''] ?? {
    status: 400,
    message: `malformed HTTP request: ${error.message}`,
  };
  endWithResponse(socket, serialize(json({ message }, status), standard));
}

/** Formats a status line and headers for a socket that Node's HTTP server does not manage. */
export function formatHead(status: number, statusText: string, headers: ResponseHeaders): string {
  const lines = Object.entries(headers).flatMap(([name, values]) =>
    [values].flat().map((value) => `${name}: ${value}\r\n`),
  );
  return `HTTP/1.1 ${status} ${statusText}\r\n${lines.join('')}\r\n`;
}

/** Writes a final response to a socket that Node's HTTP server does not manage, and closes the connection. */
export function endWithResponse(socket: Duplex, { status, headers, body }: SerializedResponse): void {
  const head = formatHead(status, STATUS_CODES[status] ?? '', { ...headers, Connection: 'close' });
  socket.end(Buffer.concat([Buffer.from(head), Buffer.from(body)]));
  destroyAfterLinger(socket);
}

/** Closes a connection whose client has its answer, after the time to see it, unless the result is called before. */
export function destroyAfterLinger(socket: Duplex): () => void {
  const timer = setTimeout(() => socket.destroy(), LINGER_MS);
  timer.unref();
  const cancel = () => clearTimeout(timer);
  socket.once('close', cancel);
  return () => {
    cancel();
    socket.off('close', cancel);
  };
}
