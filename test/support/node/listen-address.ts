import { randomBytes } from 'node:crypto';
import type { HostPort } from '../../../src/api/index.ts';

/**
 * For tests: where a manager listens whom nobody else must meet. Many run on one machine at the same time, and loopback has 16 million
 * addresses; the port is not that of a manager that listens on all of them.
 */
export function ownPlace(): HostPort & { readonly address: string } {
  const [a = 0, b = 0, c = 0] = randomBytes(3);
  const place = { host: `127.${a}.${b}.${1 + (c % 254)}`, port: 7377 };
  return { ...place, address: `${place.host}:${place.port}` };
}
