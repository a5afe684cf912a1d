import { connect } from 'node:net';
import { parseHostPort } from './network.ts';

/** The kernel of a running host responds within one round trip. A longer wait would delay the detection of a dead host. */
const PROBE_TIMEOUT_MS = 500;

/**
 * Reports whether the host at an address with a port is running, even if its daemon is not. A running host accepts or refuses a TCP
 * connection, and a dead one does neither. Never rejects.
 */
export function isHostRunning(address: string): Promise<boolean> {
  return new Promise<boolean>((resolve) => {
    const socket = connect(parseHostPort(address));
    const finish = (isRunning: boolean) => {
      clearTimeout(timer);
      socket.destroy();
      resolve(isRunning);
    };
    // After a stall of this process, timers run before I/O. The immediate lets a response that has arrived win.
    const timer = setTimeout(() => setImmediate(finish, false), PROBE_TIMEOUT_MS);
    socket.on('connect', () => finish(true));
    socket.on('error', ({ code }: NodeJS.ErrnoException) => finish(code === 'ECONNREFUSED'));
    // `connect` throws for an invalid port, at which no host can respond.
  }).catch(() => false);
}
