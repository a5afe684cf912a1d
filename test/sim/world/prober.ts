import type { ProbeResult, Prober } from '../../../src/agent/index.ts';
import { ms } from '../virtual/index.ts';
import type { Host } from './host.ts';

/** How long the `unhealthy` fault makes a task fail its probes. */
export const UNREADY_DURATION = ms(8_000);

const ALL_PORTS = Array.from({ length: 65_535 }, (_, index) => index + 1);

/** Creates a prober whose probes succeed, unless a fault has made their task unready. */
export function simulatedProber(host: Host, now: () => number): Prober {
  return {
    probe: (request) => {
      if (host.installed !== undefined) return Promise.resolve(host.installed.software.probe(request));
      const { taskId, target } = request;
      const isBusy = now() < (host.unreadyUntil.get(taskId) ?? 0);
      const result: ProbeResult = isBusy
        ? { outcome: 'failure', message: 'busy' }
        : { outcome: 'success', message: 'ok' };
      // The check of a release reads the ports and the status, and not only the outcome.
      if (target.protocol === 'listener') return Promise.resolve({ ...result, ports: isBusy ? [] : ALL_PORTS });
      const isHttp = target.protocol === 'http' || target.protocol === 'site';
      return Promise.resolve(isHttp ? { ...result, status: isBusy ? 503 : 200 } : result);
    },
    release: () => undefined,
  };
}
