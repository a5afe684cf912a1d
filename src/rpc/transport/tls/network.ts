import { connect } from 'node:tls';
import { baseError, type Cancel, type Clock, messageOf } from '../../../base/index.ts';
import { rpcError } from '../../errors.ts';
import type { Arrival, Network } from '../peers/network.ts';
import { remoteOf, strict, type TlsMeans } from './credentials.ts';
import { TlsLink } from './link.ts';

/** Until the other machine's kernel answers, ms. Its daemon may be busy; a machine that is cut off is to be tried again soon. */
const CONNECT_TIMEOUT_MS = 2_000;
/** Until the other daemon has shown its certificate, ms: thousands may come at once. */
const HANDSHAKE_TIMEOUT_MS = 10_000;

/** Managers over TLS. */
export function tlsNetwork(means: TlsMeans, clock: Clock): Network {
  return { dial: (address, signal) => dial(address, { ...means, clock }, signal) };
}

interface Dial extends TlsMeans {
  readonly clock: Clock;
}

function dial(address: string, { options, shown, clock }: Dial, signal: AbortSignal): Promise<Arrival> {
  const place = placeOf(address);
  return new Promise((resolve, reject) => {
    const socket = connect({ ...strict(options()), ...place });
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
    const timeOut = (timeoutMs: number): Cancel => {
      let isDue = true;
      const late = (): void => {
        if (isDue) fail(baseError('deadline-passed', { what: 'connecting', timeoutMs }));
      };
      // What came while this process was busy is heard first.
      const cancel = clock.after(timeoutMs, () => setImmediate(late));
      return () => {
        isDue = false;
        cancel();
      };
    };
    let cancelTimeout = timeOut(CONNECT_TIMEOUT_MS);
    socket.once('connect', () => {
      cancelTimeout();
      cancelTimeout = timeOut(HANDSHAKE_TIMEOUT_MS);
    });
    socket.once('error', fail);
    socket.once('secureConnect', () => {
      settle();
      resolve({ remote: remoteOf(socket, place.host, shown), link: new TlsLink(socket) });
    });
    if (signal.aborted) onAbort();
    else signal.addEventListener('abort', onAbort, { once: true });
  });
}

function placeOf(address: string): { readonly host: string; readonly port: number } {
  const at = address.lastIndexOf(':');
  return { host: address.slice(0, at).replace(/^\[(.*)\]$/, '$1'), port: Number(address.slice(at + 1)) };
}
