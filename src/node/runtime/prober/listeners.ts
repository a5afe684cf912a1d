import { formatList } from '../../../base/index.ts';
import { parseListener } from '../../../os/index.ts';

/** The engine's DNS server listens inside the container, but it is no part of the application. */
const EMBEDDED_DNS = '127.0.0.11';
const WILDCARDS = ['0.0.0.0', '[::]', '[::ffff:0.0.0.0]'];

/**
 * Explains why a task does not accept the proxy's connections on `port`.
 *
 * @param entries The local addresses of the task's listening sockets, in the format of /proc/net/tcp.
 */
export function describeListeners(entries: readonly string[], port: number): string {
  const listeners = entries.flatMap((entry) => parseListener(entry) ?? []).filter(({ host }) => host !== EMBEDDED_DNS);
  if (listeners.length === 0) return 'the task listens on no TCP port';
  listeners.sort((a, b) => Number(b.port === port) - Number(a.port === port) || a.port - b.port);
  const found = `the task listens on ${formatList(listeners.map((each) => `${each.host}:${each.port}`))}`;
  const onPort = listeners.filter((each) => each.port === port);
  if (onPort.length === 0) return `${found}, so check ruche.http.port`;
  // A socket on [::] usually accepts IPv4 too, so a task that has just started to listen there may well be correct.
  if (onPort.some(({ host }) => host === '[::]')) return `${found}; check that it accepts IPv4 there`;
  if (onPort.some(({ host }) => host === '0.0.0.0')) return found;
  const isLoopback = onPort.every(({ host }) => host.startsWith('127.') || host === '[::1]');
  const advice = isLoopback ? '' : '; for a server that listens on its hostname, such as Next.js, set HOSTNAME=0.0.0.0';
  return `${found}, but the proxy needs 0.0.0.0:${port}${advice}`;
}

/** Returns the ports on which a task listens only on particular addresses. */
export function portsWithoutWildcard(entries: readonly string[]): number[] {
  const listeners = entries.flatMap((entry) => parseListener(entry) ?? []).filter(({ host }) => host !== EMBEDDED_DNS);
  const byPort = Map.groupBy(listeners, ({ port }) => port);
  return [...byPort].filter(([, onPort]) => !onPort.some(({ host }) => WILDCARDS.includes(host))).map(([port]) => port);
}
