import { formatMs, formatTimestamp, type Instant } from '../../../base/index.ts';
import type { DeploymentPlan } from '../../../control/index.ts';
import {
  controlError,
  type Finding,
  findingsAbout,
  planDataRollback,
  recordsWrittenBy,
} from '../../../control/index.ts';
import { advise, describeVolumes, volumesOfSnapshot } from '../../../model/index.ts';
import { authorizeOperation } from '../../access/backup-rules.ts';
import type { Exchange } from '../../http/exchange.ts';
import type { ApiPorts } from '../../ports.ts';
import { authorizeLocalSnapshot, listLocalSnapshots } from '../volumes/local-snapshots.ts';

/**
 * Authorizes the restores of a rollback, and returns what they discard. The user must confirm that.
 *
 * @throws {RucheError} If a snapshot is gone or cannot be restored, so that no task stops unnecessarily.
 */
export async function checkDataRollback(
  ports: ApiPorts,
  exchange: Exchange,
  { view, proposed: { stack, restores } }: DeploymentPlan,
  now: Instant,
): Promise<Finding[]> {
  if (restores === undefined) return [];
  const permissions = exchange.identity?.permissions;
  const { Snapshots, Missing } = await listLocalSnapshots(ports, exchange);
  const losses = restores.map((snapshot) => {
    const volumes = describeVolumes(volumesOfSnapshot(snapshot));
    authorizeOperation(view, permissions, planDataRollback(view, stack, snapshot));
    const found = Snapshots.filter(({ ID, NodeID }) => NodeID === snapshot.NodeID && snapshot.IDs.includes(ID));
    const [first] = found;
    if (first === undefined || found.length < snapshot.IDs.length) {
      const cause = Missing.find(({ NodeID }) => NodeID === snapshot.NodeID)?.Reason ?? 'it has expired or was deleted';
      const reason = advise`the release's snapshot of ${volumes} is not available: ${cause}; for others, run: ${{ Kind: 'search-snapshots' }}`;
      throw controlError('stack-conflict', { reason });
    }
    for (const each of found) authorizeLocalSnapshot(view, permissions, each);
    return `this discards ${formatMs(now - snapshot.At)} of writes to ${volumes}, back to ${formatTimestamp(first.Time)}`;
  });
  const restored = restores.flatMap(({ Volumes }) => Volumes.map(({ RecordID }) => RecordID));
  const others = recordsWrittenBy(view, stack)
    .filter(({ ID }) => !restored.includes(ID))
    .map(({ Name }) => describeUnrestored(Name));
  return findingsAbout('question', stack, { 'data-at-risk': losses, 'data-not-restored': [...new Set(others)] });
}

function describeUnrestored(volume: string): string {
  const effect = `${describeVolumes([volume])} keeps its current data, because the release has no snapshot of it`;
  return `${effect}; it may no longer match the restored data, for example if its rows refer to discarded files`;
}
