import type { IncomingMessage, Server, ServerResponse } from 'node:http';
import type { Duplex } from 'node:stream';

/** The limits on the memory of waiting requests. Docker clients and browsers do not pipeline. */
const MAX_CONNECTION_BYTES = 1024 * 1024;
const MAX_SERVER_BYTES = 16 * MAX_CONNECTION_BYTES;

/**
 * A connection may use this much even if others have used up the server's limit. The next request of an ordinary client
 * can arrive just before Node reports that the previous response has been written.
 */
const GUARANTEED_BYTES = 16 * 1024;

/** The approximate size of the objects that Node creates for a request and its response, a header and a chunk of a body. */
const REQUEST_BYTES = 4 * 1024;
const HEADER_FIELD_BYTES = 64;
const CHUNK_BYTES = 256;

type RequestListener = (request: IncomingMessage, response: ServerResponse) => void;

/**
 * Serves the requests of each connection one at a time, as Go's server does.
 *
 * Node reports all pipelined requests at once and buffers their responses, so a client that reads nothing could make it
 * hold thousands. Here a request waits until the previous response has been written, and a connection with too many
 * waiting requests is closed.
 */
export class RequestQueue {
  /** The server needs these options. Node would otherwise respond to some requests itself, outside the limits. */
  static readonly serverOptions = { requireHostHeader: false } as const;

  readonly #bytesByConnection = new Map<Duplex, number>();
  #totalBytes = 0;

  /** Makes `listener` handle the requests of `server`, which must have no other request listener. */
  constructor(server: Server, listener: RequestListener) {
    server.on('request', (request, response) => {
      const lacksHost = request.httpVersion === '1.1' && request.headers.host === undefined;
      this.#admit(request, response, lacksHost ? rejectWith(400) : listener);
    });
    server.on('checkExpectation', (request, response) => this.#admit(request, response, rejectWith(417)));
  }

  hasWaiting(connection: Duplex): boolean {
    return (this.#bytesByConnection.get(connection) ?? 0) > 0;
  }

  #admit(request: IncomingMessage, response: ServerResponse, serve: RequestListener): void {
    const { socket } = request;
    // Some versions of Node still parse the input that they had read when the connection was closed.
    if (socket.destroyed) return;
    // Node assigns the socket to a response when the previous response has been written.
    if (response.socket !== null) return void serve(request, response);
    let bytes = 0;
    const charge = (more: number) => {
      bytes += more;
      this.#charge(socket, more);
    };
    charge(estimateHeadBytes(request));
    // Node buffers the start of a waiting request's body, and no event reports that without consuming it.
    const { push } = request;
    request.push = (chunk: Buffer | null) => {
      if (chunk !== null) charge(CHUNK_BYTES + chunk.length);
      return push.call(request, chunk);
    };
    // The previous response emits `close` on the next tick, and its listeners must run first.
    response.once('socket', () =>
      process.nextTick(() => {
        request.push = push;
        charge(-bytes);
        if (!socket.destroyed) serve(request, response);
      }),
    );
  }

  /** Adds to the bytes of a connection's waiting requests, and closes the connection if that exceeds a limit. */
  #charge(connection: Duplex, bytes: number): void {
    if (connection.destroyed) return;
    const before = this.#bytesByConnection.get(connection);
    if (before === undefined) connection.once('close', () => this.#release(connection));
    const after = (before ?? 0) + bytes;
    this.#bytesByConnection.set(connection, after);
    this.#totalBytes += bytes;
    const limit = this.#totalBytes > MAX_SERVER_BYTES ? GUARANTEED_BYTES : MAX_CONNECTION_BYTES;
    if (bytes > 0 && after > limit) {
      this.#release(connection);
      connection.destroy();
    }
  }

  #release(connection: Duplex): void {
    this.#totalBytes -= this.#bytesByConnection.get(connection) ?? 0;
    this.#bytesByConnection.delete(connection);
  }
}

function rejectWith(status: number): RequestListener {
  return (_request, response) => void response.writeHead(status, { Connection: 'close' }).end();
}

function estimateHeadBytes({ url = '', rawHeaders }: IncomingMessage): number {
  return rawHeaders.reduce((sum, field) => sum + HEADER_FIELD_BYTES + field.length, REQUEST_BYTES + url.length);
}
