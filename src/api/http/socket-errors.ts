import type { Duplex } from 'node:stream';
import type { AnswerHeaders } from './response.ts';

/** A client that has its answer may go on sending what nobody reads for this long, ms: cut at once, it would not see the answer. */
export const LINGER_MS = 5_000;

/** An error as it stands in an answer. */
interface Words {
  /** Code and reason, as in the first line of an answer. */
  readonly status: string;
  readonly message: string;
}

const malformed: Words = { status: '400 Bad Request', message: 'malformed HTTP request' };

/** What the parser reports, by its code. */
const wordsOf: Readonly<Record<string, Words>> = {
  ERR_HTTP_REQUEST_TIMEOUT: { status: '408 Request Timeout', message: 'the request did not arrive in time' },
  HPE_HEADER_OVERFLOW: { status: '431 Request Header Fields Too Large', message: 'the headers are too large' },
  // Go's words for a connection that closed within what it had announced: Docker answers a cut body so.
  HPE_INVALID_EOF_STATE: { status: '400 Bad Request', message: 'the request ended early: unexpected EOF' },
  HPE_CHUNK_EXTENSIONS_OVERFLOW: { status: '413 Payload Too Large', message: 'the chunk extensions are too large' },
};

/**
 * Answers what is no HTTP request, in JSON as every error, and ends the connection. `isAnswered` says that an answer to an earlier
 * request of this connection has begun, into which nothing may be written: it is cut off.
 */
export function answerClientError(
  error: Error & { readonly code?: string },
  socket: Duplex,
  { isAnswered, standard }: { readonly isAnswered: boolean; readonly standard: AnswerHeaders },
): void {
  // The parser reports again whatever comes after its first report.
  if (socket.writableEnded) return;
  if (isAnswered || !socket.writable || error.code === 'ECONNRESET') return void socket.destroy();
  const words = wordsOf[error.code ?? ''];
  if (words !== undefined) endWithError(socket, words, standard);
  else endWithError(socket, { ...malformed, message: `${malformed.message}: ${error.message}` }, standard);
  destroyAfterLinger(socket);
}

/** Writes an error and ends our half of a connection that has left HTTP, or never was in it. */
export function endWithError(socket: Duplex, { status, message }: Words, standard: AnswerHeaders): void {
  const body = `${JSON.stringify({ message })}\n`;
  const headers = {
    ...standard,
    'Content-Type': 'application/json',
    'Content-Length': String(Buffer.byteLength(body)),
    Connection: 'close',
  };
  const lines = Object.entries(headers).map(([name, value]) => `${name}: ${value}\r\n`);
  socket.end(`HTTP/1.1 ${status}\r\n${lines.join('')}\r\n${body}`);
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
