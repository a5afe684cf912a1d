import { once } from 'node:events';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { messageOf } from '../../src/base/index.ts';
import { decodePut } from './put-message.ts';

// HTTP/2 frame (RFC 9113): | u24 length | u8 type | u8 flags | u32 stream | body |
const HEADER_BYTES = 9;
const PREFACE_BYTES = 'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n'.length;
const types = { data: 0, headers: 1, settings: 4, ping: 6, windowUpdate: 8 };
const END_STREAM = 1;
const ACKNOWLEDGED = 1;
const END_HEADERS = 4;

/** The server sends a window update after receiving this many bytes. The connection's flow control window is 64 KB. */
const WINDOW_UPDATE_BYTES = 16 * 1024;

// HPACK literal field without indexing (RFC 7541, 6.2.2): | 0 | length | name | length | value |
const field = (name: string, value: string): Buffer =>
  Buffer.concat([Buffer.from([0, name.length]), Buffer.from(name), Buffer.from([value.length]), Buffer.from(value)]);
const STATUS_200 = Buffer.from([0x88]);
const responseHeaders = Buffer.concat([STATUS_200, field('content-type', 'application/grpc')]);
const successFrames = [
  frame(types.headers, END_HEADERS, 0, responseHeaders),
  frame(types.data, 0, 0, Buffer.alloc(5)), // An empty gRPC message.
  frame(types.headers, END_HEADERS | END_STREAM, 0, field('grpc-status', '0')),
];

function frame(type: number, flags: number, stream: number, body: Uint8Array): Buffer {
  const bytes = Buffer.alloc(HEADER_BYTES + body.length);
  bytes.writeUIntBE(body.length, 0, 3);
  bytes.writeUInt8(type, 3);
  bytes.writeUInt8(flags, 4);
  bytes.writeUInt32BE(stream, 5);
  bytes.set(body, HEADER_BYTES);
  return bytes;
}

type Put = (key: string, value: Buffer) => Promise<void>;

/**
 * Serves etcd-compatible puts on a free port and resolves with that port. `put` must resolve when the value is
 * committed.
 *
 * Implements only the part of HTTP/2 that `PutClient` needs. The Node.js HTTP/2 server, which Ruche does not use, takes
 * as long per call as the managers do.
 */
export async function servePuts(put: Put): Promise<number> {
  const server = createServer({ noDelay: true }, (socket) => new Connection(socket, put));
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  return (server.address() as AddressInfo).port; // A TCP server always has an AddressInfo.
}

class Connection {
  readonly #socket: Socket;
  readonly #put: Put;
  #unread: Buffer = Buffer.alloc(0);
  #hasPreface = false;
  #receivedBytes = 0;
  /** Partially received request bodies, by stream ID. */
  readonly #bodies = new Map<number, Buffer>();
  #pendingWrites: Buffer[] = [];

  constructor(socket: Socket, put: Put) {
    this.#socket = socket;
    this.#put = put;
    socket.on('data', (chunk: Buffer) => this.#read(chunk));
    socket.write(frame(types.settings, 0, 0, Buffer.alloc(0)));
  }

  #read(chunk: Buffer): void {
    const bytes = this.#unread.length === 0 ? chunk : Buffer.concat([this.#unread, chunk]);
    let offset = 0;
    if (!this.#hasPreface && bytes.length >= PREFACE_BYTES) {
      this.#hasPreface = true;
      offset = PREFACE_BYTES;
    }
    while (this.#hasPreface && offset + HEADER_BYTES <= bytes.length) {
      const end = offset + HEADER_BYTES + bytes.readUIntBE(offset, 3);
      if (end > bytes.length) break;
      const [type = 0, flags = 0] = bytes.subarray(offset + 3, offset + 5);
      this.#handleFrame(
        { type, flags, stream: bytes.readUInt32BE(offset + 5) },
        bytes.subarray(offset + HEADER_BYTES, end),
      );
      offset = end;
    }
    this.#unread = bytes.subarray(offset);
  }

  #handleFrame({ type, flags, stream }: { type: number; flags: number; stream: number }, body: Buffer): void {
    if (type === types.data) this.#handleData(flags, stream, body);
    else if ((type === types.settings || type === types.ping) && (flags & ACKNOWLEDGED) === 0)
      this.#write(frame(type, ACKNOWLEDGED, 0, type === types.ping ? body : Buffer.alloc(0)));
  }

  #handleData(flags: number, stream: number, body: Buffer): void {
    this.#receivedBytes += body.length;
    if (this.#receivedBytes >= WINDOW_UPDATE_BYTES) {
      const credit = Buffer.alloc(4);
      credit.writeUInt32BE(this.#receivedBytes);
      this.#write(frame(types.windowUpdate, 0, 0, credit));
      this.#receivedBytes = 0;
    }
    const before = this.#bodies.get(stream);
    const bytes = before === undefined ? body : Buffer.concat([before, body]);
    if ((flags & END_STREAM) === 0) this.#bodies.set(stream, bytes);
    else {
      this.#bodies.delete(stream);
      void this.#respond(stream, bytes);
    }
  }

  async #respond(stream: number, request: Buffer): Promise<void> {
    try {
      const { key, value } = decodePut(request);
      await this.#put(key, value);
      const response = Buffer.concat(successFrames);
      for (let offset = 0; offset < response.length; offset += HEADER_BYTES + response.readUIntBE(offset, 3))
        response.writeUInt32BE(stream, offset + 5);
      this.#write(response);
    } catch (error) {
      const reason = encodeURIComponent(messageOf(error)).slice(0, 100);
      const headers = Buffer.concat([responseHeaders, field('grpc-status', '2'), field('grpc-message', reason)]);
      this.#write(frame(types.headers, END_HEADERS | END_STREAM, stream, headers));
    }
  }

  /** Combines all frames of the current tick into one write. */
  #write(bytes: Buffer): void {
    if (this.#pendingWrites.length === 0)
      process.nextTick(() => {
        this.#socket.write(Buffer.concat(this.#pendingWrites));
        this.#pendingWrites = [];
      });
    this.#pendingWrites.push(bytes);
  }
}
