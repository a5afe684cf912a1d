import { STATUS_CODES } from 'node:http';
import type { Duplex } from 'node:stream';
import { json, type ResponseHeaders } from './response.ts';
import { type SerializedResponse, serialize } from './response-writer.ts';

/** How long input is discarded after a response. Closing immediately could hide the response from the client. */
export const LINGER_MS = 5_000;

interface ClientError {
  readonly status: number;
  readonly message: string;
}

/** Responses for HTTP parser errors, by error code. */
const errorsByCode: Readonly<Record<string, ClientError>> = {
  ERR_HTTP_REQUEST_TIMEOUT: { status: 408, message: 'the request did not arrive in time' },
  HPE_HEADER_OVERFLOW: { status: 431, message: 'the headers are too large' },
  // Docker responds to a truncated body with Go's "unexpected EOF".
  HPE_INVALID_EOF_STATE: { status: 400, message: 'the request ended early: unexpected EOF' },
  HPE_CHUNK_EXTENSIONS_OVERFLOW: { status: 413, message: 'the chunk extensions are too large' },
};

/**
 * Responds to a malformed HTTP request with a JSON error and closes the connection.
 *
 * If `isResponding` is true, a response to an earlier request is in progress. The connection is then destroyed so as
 * not to corrupt it.
 */
export function handleClientError(
  error: Error & { readonly code?: string },
  socket: Duplex,
  { isResponding, standard }: { readonly isResponding: boolean; readonly standard: ResponseHeaders },
): void {
  // The parser reports another error for any data that follows the first one.
  if (socket.writableEnded) return;
  if (isResponding || !socket.writable || error.code === 'ECONNRESET') return void socket.destroy();
  const { status, message } = errorsByCode[error.code ?? ''] ?? {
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

/** Destroys the socket once the client has had time to read the response. Returns a function that cancels this. */
export function destroyAfterLinger(socket: Duplex, lingerMs = LINGER_MS): () => void {
  const timer = setTimeout(() => socket.destroy(), lingerMs);
  timer.unref();
  const cancel = () => clearTimeout(timer);
  socket.once('close', cancel);
  return () => {
    cancel();
    socket.off('close', cancel);
  };
}
