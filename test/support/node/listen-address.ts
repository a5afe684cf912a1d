import { randomBytes } from 'node:crypto';
import type { HostPort } from '../../../src/api/index.ts';

/**
 * Returns a random loopback listen address for a test manager. Many managers run on one host at once, and loopback has
 * 16 million addresses. The port differs from the default, on which another manager may listen on all addresses.
 */
export function uniqueListenAddress(): HostPort & { readonly address: string } {
  const [a = 0, b = 0, c = 0] = randomBytes(3);
  const hostPort = { host: `127.${a}.${b}.${1 + (c % 254)}`, port: 7377 };
  return { ...hostPort, address: `${hostPort.host}:${hostPort.port}` };
}
