import { connect } from 'node:net';
import { errorCode } from '../../os/index.ts';
import { PROBE } from '../plan/peer-probes.ts';

/** The timeout covers the kernel's first retransmission, which it sends after one second. */
const PROBE_TIMEOUT_MS = 1_500;

/** Returns whether the kernel that has this overlay address responds. Never rejects. */
export function probeAddress(address: string): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect({ host: address, port: PROBE.port, localAddress: PROBE.source });
    const finish = (hasResponded: boolean) => {
      clearTimeout(timer);
      socket.destroy();
      resolve(hasResponded);
    };
    // After a stall of this process, timers run before I/O. The immediate lets a response that has arrived win.
    const timer = setTimeout(() => setImmediate(finish, false), PROBE_TIMEOUT_MS).unref();
    socket.unref();
    socket.on('connect', () => finish(true));
    socket.on('error', (error) => finish(errorCode(error) === 'ECONNREFUSED'));
  });
}
