// TLS over the socket of a probe, for the routes whose service opens TLS itself.
import { once } from 'node:events';
import { Duplex } from 'node:stream';
import { connect } from 'node:tls';
import type { NativeSocket } from '../../../os/index.ts';

/** What a probe needs of a connection. Closing the socket ends it. */
export type Channel = Pick<NativeSocket, 'read' | 'write'>;

/** The largest record of TLS has about this size. */
const READ_BYTES = 16 * 1024;

/** Enough for a certificate chain and the part of a response that a probe reads, also if they arrive in small pieces. */
const MAX_READS = 256;

/**
 * Performs the handshake on a connected socket. Any certificate is accepted, because the node does not know which CAs the
 * visitors trust, and the probe sends no secret.
 */
export async function openTls(socket: NativeSocket, servername: string): Promise<Channel> {
  const transport = Duplex.fromWeb({
    readable: ReadableStream.from(chunksOf(socket)),
    writable: new WritableStream<Uint8Array>({ write: (chunk) => socket.write([chunk]) }),
  });
  const secure = connect({ socket: transport, servername, rejectUnauthorized: false, ALPNProtocols: ['http/1.1'] });
  // The next read rejects with the error. An error after the last read has no reader, and must not end the daemon.
  secure.on('error', () => transport.destroy());
  await once(secure, 'secureConnect');
  const chunks = secure[Symbol.asyncIterator]();
  let unread: Buffer = Buffer.alloc(0);
  return {
    write: async (buffers) => void secure.write(Buffer.concat(buffers)),
    async read(buffer) {
      if (unread.length === 0) unread = (await chunks.next()).value ?? unread;
      const length = unread.copy(buffer);
      unread = unread.subarray(length);
      return length;
    },
  };
}

async function* chunksOf(socket: NativeSocket): AsyncGenerator<Buffer> {
  for (let reads = 0; reads < MAX_READS; reads++) {
    const buffer = Buffer.allocUnsafe(READ_BYTES);
    const length = await socket.read(buffer);
    if (length === 0) return;
    yield buffer.subarray(0, length);
  }
}
