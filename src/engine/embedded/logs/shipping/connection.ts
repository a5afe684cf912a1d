import { createSocket } from 'node:dgram';
import { lookup } from 'node:dns/promises';
import { once } from 'node:events';
import { connect as connectPlain, isIP, type Socket } from 'node:net';
import { type ConnectionOptions, connect as connectTls } from 'node:tls';
import { unreachable } from '../../../../base/index.ts';
import { parseLogFlag } from '../../../../model/index.ts';
import { errorCode, readHostFile, requireResponsivePath, statHostPath } from '../../../../os/index.ts';
import { embeddedError } from '../../errors.ts';
import type { DatagramSockets } from './datagram-sockets.ts';
import type { EncodedBatch } from './formats.ts';
import type { ShippingSettings } from './target.ts';

/** A bundle of all public root certificates has about 200 KiB. */
const MAX_PEM_BYTES = 1_048_576;
/** Reading a PEM file takes two processes, so the connections of this period share its contents. */
const PEM_CACHE_MS = 10_000;
/** Only this much of a collector's response is kept. An acknowledgment has 30 bytes. */
const MAX_RESPONSE_BYTES = 256;

const recentPems = new Map<string, string>();

/** How a collector responds to the end of a stream. No log protocol prescribes this. */
export type CloseKind = 'orderly' | 'reset';

/** A connection to a collector. Its calls must not overlap, and the caller limits their duration. */
export interface Connection {
  send(batch: EncodedBatch): Promise<void>;
  /** Ends the stream, and waits until the collector closes its side. Rejects if the connection has ended earlier. */
  end(): Promise<CloseKind>;
  /** Only a stream has this. It reports an orderly close by the collector before `end`. */
  onEarlyClose?(listener: () => void): void;
}

/** Connects to a collector. The connection is released when `signal` aborts. */
export async function connect(
  { address, options }: ShippingSettings,
  datagrams: DatagramSockets,
  signal: AbortSignal,
): Promise<Connection> {
  switch (address.protocol) {
    case 'unixgram':
      return { send: ({ frames }) => datagrams.send(address.path, frames, signal), end: async () => 'orderly' };
    case 'udp':
      return openUdp(address.host, address.port, signal);
    case 'unix':
      // Connecting looks up the path on the main thread, so a path that hangs would stop the whole daemon.
      await requireResponsivePath(address.path);
      signal.throwIfAborted();
      return openStream(connectPlain(address), 'connect', signal);
    case 'tcp':
      return openStream(connectPlain({ ...address, noDelay: true }), 'connect', signal);
    case 'tls': {
      const { host, port } = address;
      const tls = { host, port, ...(isIP(host) === 0 && { servername: host }), ...(await tlsOptions(options)) };
      signal.throwIfAborted();
      return openStream(connectTls(tls), 'secureConnect', signal);
    }
    default:
      return unreachable(address);
  }
}

async function tlsOptions(options: ShippingSettings['options']): Promise<ConnectionOptions> {
  return {
    ca: await readPem(options['syslog-tls-ca-cert']),
    cert: await readPem(options['syslog-tls-cert']),
    key: await readPem(options['syslog-tls-key']),
    rejectUnauthorized: parseLogFlag(options['syslog-tls-skip-verify'] ?? '') !== true,
  };
}

/** A service chooses the path. Devices, pipes and files in /proc report a size of 0, and reading them may never end. */
async function readPem(path: string | undefined): Promise<string | undefined> {
  if (path === undefined) return undefined;
  const recent = recentPems.get(path);
  if (recent !== undefined) return recent;
  const stats = await statHostPath(path);
  if (stats === undefined) throw embeddedError('log-shipping-failed', { reason: `${path} does not exist` });
  if (stats.sizeBytes === 0 || stats.sizeBytes > MAX_PEM_BYTES)
    throw embeddedError('log-shipping-failed', { reason: `${path} is not a PEM file` });
  const pem = await readHostFile(path, MAX_PEM_BYTES);
  recentPems.set(path, pem);
  setTimeout(() => recentPems.delete(path), PEM_CACHE_MS).unref();
  return pem;
}

async function openStream(socket: Socket, readyEvent: string, signal: AbortSignal): Promise<Connection> {
  const closed = new AbortController();
  let response = '';
  signal.addEventListener('abort', () => socket.destroy());
  const onClose = () => closed.abort(embeddedError('log-shipping-failed', { reason: 'the connection was closed' }));
  socket.on('error', (cause) => closed.abort(cause));
  socket.on('close', onClose);
  socket.on('data', (bytes: Buffer) => {
    response = (response + bytes.toString('latin1')).slice(-MAX_RESPONSE_BYTES);
  });
  const next = (event: string) =>
    once(socket, event, { signal: closed.signal }).catch(() => Promise.reject(closed.signal.reason));
  await next(readyEvent);
  return {
    async send({ frames, ack }) {
      closed.signal.throwIfAborted();
      await new Promise<void>((resolve, reject) =>
        socket.write(Buffer.concat(frames), (error) => (error ? reject(error) : resolve())),
      );
      while (ack !== undefined && !response.includes(ack)) await next('data');
    },
    async end() {
      closed.signal.throwIfAborted();
      socket.end();
      try {
        await next('end');
        return 'orderly';
      } catch (error) {
        if (errorCode(error) === 'ECONNRESET') return 'reset';
        throw error;
      }
    },
    onEarlyClose(listener) {
      socket.prependOnceListener('end', () => {
        if (!socket.writableEnded && socket.writableLength === 0) listener();
      });
    },
  };
}

/** The socket is connected, so it reports an error if the collector's host says that the port is closed. */
async function openUdp(host: string, port: number, signal: AbortSignal): Promise<Connection> {
  const { address, family } = await lookup(host, { order: 'ipv4first' });
  signal.throwIfAborted();
  const socket = createSocket({ type: family === 6 ? 'udp6' : 'udp4', signal });
  const failed = new AbortController();
  socket.on('error', (cause) => failed.abort(cause));
  socket.connect(port, address);
  await once(socket, 'connect', { signal });
  const sendFrame = (frame: Buffer) =>
    new Promise<void>((resolve, reject) => socket.send(frame, (error) => (error ? reject(error) : resolve())));
  return {
    async send({ frames }) {
      failed.signal.throwIfAborted();
      await Promise.all(frames.map(sendFrame));
    },
    async end() {
      failed.signal.throwIfAborted();
      return 'orderly';
    },
  };
}
