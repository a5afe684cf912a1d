import {
  activeRuns,
  CLUSTER_BACKUP,
  CLUSTER_RESTORE_ID,
  type ClusterRestore,
  DEFAULT_RETENTION,
  isJob,
  type Node,
  nameOf,
  type RepositoryCredentials,
  type Task,
} from '../../../model/index.ts';
import type { Transaction, View, WritableTable } from '../../../store/index.ts';
import { findRepository, lastBackupFrom, repositoryUpdate } from '../../data/backups/index.ts';
import { completionsOf } from '../../replicas/state/index.ts';
import { createTask, isReplicated } from '../../replicas/tasks/index.ts';
import { initialMeta, type WriteContext } from '../../runtime/write-context.ts';
import { allOf, putIfUnchanged, unchanged } from '../../runtime/writes.ts';
import { isScheduledJob, momentOf, withResult } from '../../services/cron/index.ts';
import { allDeployments, putDeployment, stopDeployment } from '../../stacks/deployment/index.ts';
import { findVolumeLocations } from '../../volumes/records/index.ts';
import { nodeRemoval } from '../members/index.ts';
import {
  type ClusterRestorePlan,
  completedGlobalJobs,
  isBeingDeployed,
  usesNodeNetwork,
  withoutNewRuns,
  writesSharedStorage,
} from './cluster-plan.ts';
import { recoveryCreation, recoveryRetry } from './writes.ts';

/** These objects describe operations and copies on the lost machines. */
const OBSOLETE_TABLES = ['volumeOperation', 'volumeHold', 'recovery', 'replicatedImage', 'backupChain'] as const;
const INTERRUPTION = 'the cluster was restored from a backup';

function* removals(table: WritableTable, objects: Iterable<{ readonly ID: string }>): Generator<Transaction> {
  for (const { ID: id } of [...objects]) yield { preconditions: [], changes: [{ kind: 'remove', table, id }] };
}

/**
 * Yields the transactions that prepare a backup of the state for new machines. The caller applies each to `view` before it takes the
 * next, and all of them before a manager starts. So no loop ever acts on the old state, and nothing knows the old addresses.
 */
export function* restoredStateChanges(
  view: View,
  { spec, recoveries }: ClusterRestorePlan,
  Credentials: RepositoryCredentials,
  context: WriteContext,
): Generator<Transaction> {
  const { now } = context;
  for (const table of OBSOLETE_TABLES) yield* removals(table, view.list(table));
  // The record of the state's own backup is from the middle of that backup.
  const backups = [...view.list('backupRecord')];
  yield* removals(
    'backupRecord',
    backups.filter(({ Spec }) => spec.IsRehearsal || Spec.Subject === CLUSTER_BACKUP),
  );
  if (spec.IsRehearsal) yield* rehearsalChanges(view);
  yield* interruptions(view, context);
  for (const { ManagerStatus: _status, ...node } of [...view.list('node')])
    yield nodeRemoval(view, { ...node, Internal: { ...node.Internal, Role: 'worker' } }, true, now);

  // The repository may have been copied to another place, or have new keys.
  const Spec = { Retention: DEFAULT_RETENTION, ...findRepository(view)?.Spec, Location: spec.Location };
  yield repositoryUpdate(view, { Spec, Credentials }, now);
  // The state may be older than the backups of its volumes, or name another location.
  for (const { RecordID, Snapshot } of recoveries.flatMap(({ Volumes }) => Volumes)) {
    const record = view.get('volumeRecord', RecordID);
    if (record === undefined || !Snapshot?.VolumeIDs?.includes(RecordID)) continue;
    yield putIfUnchanged('volumeRecord', { ...record, LastBackup: lastBackupFrom(view, spec.Location, Snapshot) });
  }
  for (const recovery of recoveries) yield recoveryCreation(view, recovery, 'stack', context);
  const object = {
    ID: CLUSTER_RESTORE_ID,
    ...initialMeta(view, now),
    Spec: spec,
    IsStarted: false,
    Internal: { Revision: 0 },
  };
  yield { preconditions: [], changes: [{ kind: 'put', table: 'clusterRestore', object }] };
}

/**
 * Ends what was running. Services get new tasks whatever their restart policy is. A job or a one-shot service keeps the tasks that
 * show that it has run, because another run could overwrite the restored data.
 */
function* interruptions(view: View, context: WriteContext): Generator<Transaction> {
  const { now } = context;
  const globalJobs = completedGlobalJobs(view).map(withoutNewRuns);
  for (const job of globalJobs) yield putIfUnchanged('service', job);
  const completions = new Set(
    [...view.list('service')].flatMap((service) => completionsOf(view, service)).map(({ ID }) => ID),
  );
  const needsTask = (slot: readonly Task[]) =>
    slot.some(({ DesiredState }) => DesiredState !== 'remove') && !slot.some(({ ID }) => completions.has(ID));
  // The slots of a service can have gaps, and each must meet its own data again.
  const successors = [...view.list('service')]
    .filter((service) => isReplicated(service) && !service.Internal.Run)
    .flatMap((service) =>
      findVolumeLocations(view, service.ID)
        .filter(({ Slot }) => needsTask([...view.tasksOfSlot(service.ID, Slot)]))
        .map(({ Slot: slot }) => createTask(service, { slotRef: { kind: 'slot', slot } }, context)),
    );
  yield* removals(
    'service',
    [...view.list('service')].filter(({ Internal }) => Internal.Run !== undefined),
  );
  yield* removals(
    'task',
    [...view.list('task')].filter(
      ({ ID, ServiceID }) => !completions.has(ID) && !isJob(view.get('service', ServiceID)?.Spec ?? {}),
    ),
  );
  for (const creation of successors) yield { preconditions: [], changes: [creation] };
  for (let job of [...view.list('service')].filter(isScheduledJob)) {
    for (const run of activeRuns(job.Internal.Cron))
      job = withResult(job, run, { State: 'canceled', Message: INTERRUPTION }, momentOf(view, now));
    yield putIfUnchanged('service', job);
  }
  for (const stack of allDeployments(view).filter(isBeingDeployed))
    yield putDeployment(stopDeployment(stack, { Message: INTERRUPTION }, 'The services stay as they were saved.'));
}

/** Removes what points to the original. The jobs for backups, certificates and schedules check `isRehearsal` instead. */
function* rehearsalChanges(view: View): Generator<Transaction> {
  yield* removals('destination', view.list('destination'));
  const services = [...view.list('service')];
  yield* removals(
    'service',
    services.filter((service) => writesSharedStorage(service) || usesNodeNetwork(view, service)),
  );
  for (const cluster of [...view.list('cluster')]) {
    const { 'ruche.ingress.floating-address': _address, ...Labels } = cluster.Spec.Labels ?? {};
    yield putIfUnchanged('cluster', { ...cluster, Spec: { ...cluster.Spec, Labels } });
  }
  // A client that is logged in to the rehearsal would fall back to these names.
  for (const endpoint of [...view.list('endpoint')])
    yield putIfUnchanged('endpoint', { ...endpoint, Spec: { ...endpoint.Spec, Names: [] } });
}

/**
 * Returns the transaction that activates all new nodes at once, so that the tasks and the data spread over them. The labels of each lost
 * node go to the new one with its hostname, or else to the next in turn. After the start, it repeats the restores that have failed.
 */
export function clusterRestoreStart(view: View, restore: ClusterRestore): Transaction {
  const start = putIfUnchanged('clusterRestore', { ...restore, IsStarted: true });
  if (restore.IsStarted) return allOf([start, ...recoveryRetry(view)]);
  const { FormerNodes } = restore.Spec;
  const namesakesOf = (node: Node) => FormerNodes.filter(({ Hostname }) => Hostname === nameOf('node', node));
  const nodes = [...view.list('node')].sort((a, b) => namesakesOf(a).length - namesakesOf(b).length);
  const unmatched = FormerNodes.filter(({ Hostname }) => !nodes.some((node) => nameOf('node', node) === Hostname));
  const activations = nodes.map((node, position): Transaction => {
    const sources = [
      ...unmatched.filter((_, turn) => turn % nodes.length === position),
      ...namesakesOf(node),
      node.Spec,
    ];
    const Labels = Object.fromEntries(sources.flatMap((source) => Object.entries(source.Labels ?? {})));
    const object = { ...node, Spec: { ...node.Spec, Labels, Availability: 'active' } } as const;
    return {
      preconditions: [unchanged('node', node)],
      changes: [{ kind: 'put', table: 'node', object, newVersion: true }],
    };
  });
  return allOf([start, ...activations]);
}
