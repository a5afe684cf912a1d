import { type DaemonAddress, fetchApi } from '../client/index.ts';
import { provisionError } from './errors.ts';

export type JoinTokens = Readonly<Record<'Worker' | 'Manager', string>>;

/**
 * Returns the join tokens of a cluster.
 *
 * @throws {RucheError} `join-tokens-hidden` unless the caller is an administrator. Other users get `/swarm` without them.
 */
export async function readJoinTokens(cluster: DaemonAddress): Promise<JoinTokens> {
  const swarm = await fetchApi<{ JoinTokens?: JoinTokens }>(cluster, '/swarm');
  if (swarm.JoinTokens === undefined) throw provisionError('join-tokens-hidden');
  return swarm.JoinTokens;
}
