import type { ProbeTarget } from '../labels/probe-labels.ts';
import type { HttpRoute } from './routes.ts';

/** The host name and the scheme that the HTTP probes of one port send, as the proxy would. */
export interface ProbeOrigin {
  readonly Port: number;
  readonly Host: string;
  readonly Scheme: 'http' | 'https';
}

/**
 * Returns an origin for each port that has both an HTTP probe and a route. It has the first host name of the route with the
 * shortest path. A wildcard is the last choice, because the application may not know the name that replaces it.
 */
export function probeOrigins(routes: readonly HttpRoute[], targets: readonly ProbeTarget[]): readonly ProbeOrigin[] {
  const ports = new Set(targets.filter(({ protocol }) => protocol === 'http').map(({ port }) => port));
  return [...ports].flatMap((Port) => {
    const candidates = routes
      .filter((route) => route.Port === Port)
      .sort((a, b) => a.Path.length - b.Path.length)
      .flatMap(({ Hosts, Tls }) => Hosts.map((host) => ({ host, hasTls: Tls !== 'off' })));
    const chosen = candidates.find(({ host }) => !host.startsWith('*.')) ?? candidates[0];
    if (chosen === undefined) return [];
    // A single letter keeps the name within the limit on its length.
    return { Port, Host: chosen.host.replace('*', 'a'), Scheme: chosen.hasTls ? 'https' : 'http' };
  });
}
