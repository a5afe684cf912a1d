import { equalCanonical, type ProbeStatus } from '../../model/index.ts';
import type { ProbeRequest, ProbeResult, Prober } from '../dependencies.ts';

/**
 * Returns a function that runs one probe of one task. Until the probe passes with a new origin, it may also pass with the
 * previous one. A new host name could otherwise take all running tasks out of service at once.
 *
 * @param status The result from before the daemon started.
 */
export function withOriginFallback(prober: Prober, status: ProbeStatus | undefined): Prober['probe'] {
  let hasPassed = status?.State === 'passing';
  let passedWith: ProbeRequest['origin'];
  return async (request): Promise<ProbeResult> => {
    const result = await prober.probe(request);
    if (result.outcome === 'success') {
      hasPassed = true;
      passedWith = request.origin;
    }
    if (result.outcome !== 'failure' || !hasPassed || equalCanonical(request.origin, passedWith)) return result;
    const fallback = await prober.probe({ ...request, origin: passedWith });
    if (fallback.outcome !== 'success') return result;
    return {
      outcome: 'success',
      message: `only with its previous Host header; the current one gets: ${result.message}`,
    };
  };
}
