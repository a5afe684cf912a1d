import { UNENCRYPTED } from '../unencrypted.ts';
import type { Client } from './client.ts';

interface Info {
  readonly Swarm?: { readonly LocalNodeState?: string };
}

/**
 * Initializes a single-node swarm unless the daemon is already in a swarm. Returns a function that undoes the change.
 */
export async function ensureSwarm(client: Client): Promise<() => Promise<void>> {
  const { Swarm } = await client.call<Info>('GET', '/info');
  if (Swarm?.LocalNodeState === 'active') return async () => undefined;
  await client.call('POST', '/swarm/init', {
    ListenAddr: '127.0.0.1:2377',
    AdvertiseAddr: '127.0.0.1',
    Spec: UNENCRYPTED,
  });
  return async () => {
    await client.call('POST', '/swarm/leave?force=1');
  };
}
