import { formatBytes, formatTimestamp, unreachable } from '../base/index.ts';
import type { ClusterStatus, RecoveryProgress } from '../contract/index.ts';
import {
  activeOperations,
  canRebuild,
  describeRejoinedData,
  findRepository,
  type MissingVolume,
  missingVolumes,
} from '../control/index.ts';
import {
  advise,
  CLUSTER_RESTORE_ID,
  type ClusterProblem,
  describeVolumes,
  type Explanation,
  nameOf,
  type Permissions,
  type Remedy,
  syncedStandbyOf,
  toMessage,
} from '../model/index.ts';
import type { View } from '../store/index.ts';
import { referenceTo } from './remedies.ts';

/** Describes the volumes that recoveries have yet to bring back. */
export function describeRecoveries(view: View): Omit<RecoveryProgress, 'Services'> {
  const recoveries = Array.from(view.list('recovery'), (recovery) =>
    missingVolumes(view, recovery).map((missing) => ({
      ID: missing.volume.RecordID,
      Name: missing.volume.Name,
      ...(recovery.Stack !== undefined && { Stack: recovery.Stack }),
      IsBlocked: missing.state === 'blocked',
      ...toMessage(advise`${describeVolumes([missing.volume.Name])} ${describeProgress(missing)}`),
    })),
  );
  // A recovery that misses nothing is about to release its tasks.
  const isRestoring = recoveries.some((volumes) => volumes.length === 0 || volumes.some(({ IsBlocked }) => !IsBlocked));
  const isFailingOver = activeOperations(view).some(
    ({ Spec: { Source } }) => Source.Kind === 'standby' && view.get('node', Source.NodeID) === undefined,
  );
  return { IsWorking: isRestoring || isFailingOver, Volumes: recoveries.flat() };
}

function describeProgress(missing: MissingVolume): Explanation {
  switch (missing.state) {
    case 'blocked':
      return advise`is not restored: ${missing.reason}`;
    case 'queued':
    case 'ready':
      return 'is waiting for its restore';
    case 'restoring': {
      const { Phase, ProgressBytes, Error: error } = missing.restore.Status;
      const details = [Phase, ProgressBytes && `${formatBytes(ProgressBytes)} read`, error].filter(Boolean);
      return `is being restored on ${missing.restore.Spec.Target.Hostname} (${details.join(', ')})`;
    }
    default:
      return unreachable(missing);
  }
}

export function recoveryProblems(view: View, permissions: Permissions | undefined): ClusterProblem[] {
  if (view.get('clusterRestore', CLUSTER_RESTORE_ID)?.IsStarted === false)
    return [
      {
        Key: 'cluster-restore',
        Message: 'the cluster is being restored; if the command that began the restore has ended, run it again',
      },
    ];
  return describeRecoveries(view)
    .Volumes.filter(({ Stack }) => permissions?.views(Stack) ?? true)
    .map(({ ID, Stack, Message }) => ({ Key: `volume/${ID}`, Message, ...(Stack && { Stack }) }));
}

/** @param failingOver The IDs of the nodes with an automatic failover in progress. Replacing them is not advised. */
export function recoveryNotes(
  view: View,
  permissions: Permissions | undefined,
  failingOver: ReadonlySet<string>,
): ClusterStatus['Warnings'] {
  const notes: ClusterStatus['Warnings'] = [];
  const restore = view.get('clusterRestore', CLUSTER_RESTORE_ID)?.Spec;
  if (restore?.IsRehearsal)
    notes.push({
      Message: `this cluster is a rehearsal with the backups of ${formatTimestamp(restore.SavedAt)}; it takes no backups, orders no certificates and runs no scheduled jobs`,
    });
  if (permissions?.viewsAllStacks === false) return notes;
  for (const node of view.list('node')) {
    if (node.Status.State !== 'down' || failingOver.has(node.ID)) continue;
    const records = [...view.find('volumeRecord', 'node', node.ID)];
    // A standby has newer data than a backup, and `failoverFindings` has the advice for it.
    const withoutCopy = records.filter((record) => syncedStandbyOf(record) === undefined);
    const replacement: Remedy = { Kind: 'replace-node', ...referenceTo(view, node) };
    const rejoined = describeRejoinedData(view, withoutCopy);
    if (rejoined !== undefined) {
      notes.push(toMessage(advise`${rejoined.advice}; otherwise, run: ${replacement}`));
      continue;
    }
    const isReplicated = records.length > 0 && records.every((record) => canRebuild(view, record));
    const hasBackup = findRepository(view) !== undefined && withoutCopy.some(({ LastBackup }) => LastBackup);
    if (!isReplicated && !hasBackup) continue;
    const name = nameOf('node', node);
    const remedy = isReplicated ? 'rebuild its replicas' : 'continue from its backups';
    notes.push(toMessage(advise`${name} is down and has data; if it will not return, ${remedy} with: ${replacement}`));
  }
  return notes;
}
