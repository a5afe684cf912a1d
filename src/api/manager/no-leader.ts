import { RucheError } from '../../base/index.ts';
import { describeNoLeader } from '../../status/index.ts';
import { storeError } from '../../store/index.ts';
import type { SwarmControl } from '../ports.ts';

/** Adds the cause and the next step to a `no-leader` error. Returns any other error unchanged. */
export async function explainNoLeader(swarm: SwarmControl, error: unknown, signal: AbortSignal): Promise<unknown> {
  if (!(error instanceof RucheError && error.code === 'no-leader')) return error;
  const probes = (await swarm.manager()?.probeManagers(signal)) ?? [];
  return probes.length === 0 ? error : storeError('no-leader', { message: describeNoLeader(probes) });
}
