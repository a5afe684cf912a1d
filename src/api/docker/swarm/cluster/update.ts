import { checkProxyPortsFree, checkZoneUnused } from '../../../../control/index.ts';
import { type Cluster, checkFloatingAddress, type SwarmSpec, withNameServers } from '../../../../model/index.ts';
import { storeError, type Transaction, type View } from '../../../../store/index.ts';
import { apiError } from '../../../errors.ts';
import { commit } from '../../../manager/manager-access.ts';
import type { SwarmControl } from '../../../ports.ts';

export interface SwarmUpdate {
  /** The cluster on which the update is based. The update fails if its spec has changed since. */
  readonly before: Cluster;
  /** The validated spec to store. */
  readonly Spec: SwarmSpec;
  /** The CA configuration as sent by the client, including the key of a user-supplied root CA. */
  readonly caConfig: SwarmSpec['CAConfig'];
  /** The join tokens and the unlock key to replace. */
  readonly rotation?: { readonly worker: boolean; readonly manager: boolean; readonly unlockKey: boolean };
}

const NO_ROTATION = { worker: false, manager: false, unlockKey: false };

/** Stores a swarm spec together with the root CA and the unlock key that it calls for. */
export async function applySwarmUpdate(swarm: SwarmControl, update: SwarmUpdate, signal: AbortSignal): Promise<void> {
  const { before, Spec, caConfig, rotation = NO_ROTATION } = update;
  const withNewRoot = await swarm.changeRoot(before, caConfig);
  await commit(swarm, signal, 'the swarm', (view) => {
    const cluster = requireCluster(view);
    checkFloatingAddress(before.Spec, Spec, view.list('node'));
    checkZoneUnused(view, Spec);
    const completed = withNameServers(before.Spec, withExplicitRoots(Spec, before), view.list('node'));
    const isUnchanged = cluster.Internal.Revision === before.Internal.Revision;
    // The leader may have advanced a CA rotation in the meantime, so the new root could be cross-signed by a retired
    // root.
    if (!isUnchanged && withNewRoot !== before) throw storeError('concurrent-update', { object: 'the swarm' });
    const changed = { ...(isUnchanged ? withNewRoot : cluster), Spec: completed };
    const withUnlockKey = swarm.changeUnlockKey(changed, rotation.unlockKey);
    const { preconditions, changes } = buildClusterUpdate(
      withUnlockKey,
      before.Version.Index,
      rotatedTokens(swarm, rotation),
    );
    return { preconditions: [...preconditions, ...checkProxyPortsFree(view, Spec)], changes };
  });
}

/** Ties each external CA that names no root to the current one, so that it is not used after a rotation. */
function withExplicitRoots(spec: SwarmSpec, { Internal }: Cluster): SwarmSpec {
  const ExternalCAs = spec.CAConfig?.ExternalCAs?.map((ca) => ({ ...ca, CACert: ca.CACert || Internal.RootCACert }));
  return ExternalCAs === undefined ? spec : { ...spec, CAConfig: { ...spec.CAConfig, ExternalCAs } };
}

function buildClusterUpdate(
  cluster: Cluster,
  version: number,
  tokens: Partial<Pick<Cluster['Internal'], 'WorkerJoinToken' | 'ManagerJoinToken'>>,
): Transaction {
  if (version !== cluster.Version.Index) throw apiError('update-out-of-sequence');
  const object = { ...cluster, Internal: { ...cluster.Internal, ...tokens } };
  return {
    preconditions: [
      { kind: 'version', table: 'cluster', id: cluster.ID, index: version },
      { kind: 'revision', table: 'cluster', id: cluster.ID, revision: cluster.Internal.Revision },
    ],
    changes: [{ kind: 'put', table: 'cluster', object, newVersion: true }],
  };
}

function rotatedTokens(control: SwarmControl, rotation: { readonly worker: boolean; readonly manager: boolean }) {
  return {
    ...(rotation.worker && { WorkerJoinToken: control.newJoinToken('worker') }),
    ...(rotation.manager && { ManagerJoinToken: control.newJoinToken('manager') }),
  };
}

export function requireCluster(view: View): Cluster {
  const cluster = view.cluster();
  if (cluster === undefined) throw apiError('manager-not-ready');
  return cluster;
}
