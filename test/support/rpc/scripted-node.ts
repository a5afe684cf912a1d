import { Duplex } from 'node:stream';
import { systemClock } from '../../../src/os/index.ts';

/** Returns a `NodeTarget` that records what it receives. Once it has received anything, it sends `response` and ends. */
export function scriptedNode(response: string | Uint8Array | undefined) {
  const chunks: Buffer[] = [];
  const respond = () => {
    tunnel.push(response);
    tunnel.push(null);
  };
  const tunnel = new Duplex({
    read: () => undefined,
    write(chunk, _encoding, done) {
      if (chunks.push(chunk) === 1 && response !== undefined) setImmediate(respond);
      done();
    },
  });
  // A real tunnel also leaves its error to whoever reads it.
  tunnel.on('error', () => undefined);
  return { clock: systemClock(), openTunnel: async () => tunnel, tunnel, received: () => Buffer.concat(chunks) };
}

export const httpResponse = (body: string, status = 200, length = Buffer.byteLength(body)) =>
  `HTTP/1.1 ${status} -\r\nContent-Length: ${length}\r\n\r\n${body}`;

export const UPGRADE_RESPONSE = 'HTTP/1.1 101 UPGRADED\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n';
