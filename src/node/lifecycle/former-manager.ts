import type { NodeId } from '../../model/index.ts';
import { managerVerify, type Peers } from '../../rpc/index.ts';

/**
 * Returns whether a majority of the known managers say that one of them is no longer a manager. A removed manager still has
 * the CA key, so a worker that has missed the removal cannot tell from its certificate, or from anything that it says.
 *
 * It takes a majority, because the removed manager could say the same about the others. A manager that does not respond
 * counts as having no objection, so that workers follow a manager that has forced a new cluster.
 */
export function isFormerManager(
  peers: Pick<Peers, 'call' | 'closeWhenIdle'>,
  nodeId: NodeId,
  managers: readonly NodeId[],
  signal: AbortSignal,
): Promise<boolean> {
  const others = managers.filter((manager) => manager !== nodeId);
  const majority = Math.floor(managers.length / 2) + 1;
  let objections = 0;
  let pending = others.length;
  const { promise, resolve } = Promise.withResolvers<boolean>();
  const count = (hasObjection: boolean) => {
    pending--;
    if (hasObjection) objections++;
    if (objections >= majority || objections + pending < majority) resolve(objections >= majority);
  };
  if (pending < majority) return Promise.resolve(false);
  for (const other of others) {
    peers.closeWhenIdle(other);
    peers.call(other, managerVerify, { nodeId }, { signal }).then(
      ({ isManager }) => count(!isManager),
      () => count(false),
    );
  }
  return promise;
}
