import { connect } from 'node:tls';
import { baseError, type Cancel, type Clock, messageOf } from '../../../base/index.ts';
import { rpcError } from '../../errors.ts';
import type { Network, PeerLink } from '../peers/network.ts';
import { remoteOf, strictTlsOptions, type TlsCredentials } from './credentials.ts';
import { TlsLink } from './link.ts';

/**
 * The TCP connect timeout, in milliseconds. It is short because the peer's kernel responds even if its daemon is busy,
 * and an unreachable host should be retried soon.
 */
const CONNECT_TIMEOUT_MS = 2_000;
/** The default TLS handshake timeout, in milliseconds. */
const HANDSHAKE_TIMEOUT_MS = 10_000;

/** Creates a network that dials managers over TLS. */
export function tlsNetwork(
  credentials: TlsCredentials,
  clock: Clock,
  handshakeTimeoutMs = HANDSHAKE_TIMEOUT_MS,
): Network {
  return { dial: (address, signal) => dial(address, { ...credentials, clock, handshakeTimeoutMs }, signal) };
}

interface DialOptions extends TlsCredentials {
  readonly clock: Clock;
  readonly handshakeTimeoutMs: number;
}

function dial(
  address: string,
  { options, readCertificate, clock, handshakeTimeoutMs }: DialOptions,
  signal: AbortSignal,
): Promise<PeerLink> {
  const endpoint = parseHostPort(address);
  return new Promise((resolve, reject) => {
    const socket = connect({ ...strictTlsOptions(options()), ...endpoint });
    const settle = (): void => {
      cancelTimeout();
      signal.removeEventListener('abort', onAbort);
      socket.off('error', fail);
    };
    const fail = (cause: unknown): void => {
      settle();
      socket.on('error', () => undefined).destroy();
      reject(rpcError('connection-refused', { address: `${address} (${messageOf(cause)})`, cause }));
    };
    const onAbort = (): void => fail(signal.reason);
    const startTimeout = (timeoutMs: number): Cancel => {
      let isActive = true;
      const onTimeout = (): void => {
        if (isActive) fail(baseError('deadline-exceeded', { what: 'connecting', timeoutMs }));
      };
      // Handle pending I/O first, in case the response arrived while this process was busy.
      const cancel = clock.after(timeoutMs, () => setImmediate(onTimeout));
      return () => {
        isActive = false;
        cancel();
      };
    };
    let cancelTimeout = startTimeout(CONNECT_TIMEOUT_MS);
    socket.once('connect', () => {
      cancelTimeout();
      cancelTimeout = startTimeout(handshakeTimeoutMs);
    });
    socket.once('error', fail);
    socket.once('secureConnect', () => {
      settle();
      resolve({ remote: remoteOf(socket, endpoint.host, readCertificate), link: new TlsLink(socket) });
    });
    if (signal.aborted) onAbort();
    else signal.addEventListener('abort', onAbort, { once: true });
  });
}

export function parseHostPort(address: string): { readonly host: string; readonly port: number } {
  const colon = address.lastIndexOf(':');
  return { host: address.slice(0, colon).replace(/^\[(.*)\]$/, '$1'), port: Number(address.slice(colon + 1)) };
}
