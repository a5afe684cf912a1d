import { formatList, formatTimestamp, messageOf, plural, RucheError } from '../../../base/index.ts';
import type { ClusterRestoreInfo, ClusterRestoreRequest, RecoveryPlan } from '../../../contract/index.ts';
import {
  affectedServices,
  canRebuild,
  chooseState,
  clusterRestoreStart,
  controlError,
  copiesOfNode,
  type DataPlan,
  findFailoverGroup,
  findRepository,
  imagesToReplicate,
  nodeRecovery,
  type Promotion,
  planClusterRestore,
  planNodeRecovery,
  promotionCreations,
  type RepositoryAccess,
  rejectUnstoppedWriter,
  repositoryAccess,
  restoredStateChanges,
  servicesOfRecord,
  unreadyServices,
  type Warning,
  warning,
} from '../../../control/index.ts';
import {
  advise,
  type BackupSnapshot,
  CLUSTER_RESTORE_ID,
  type ClusterRestore,
  COMMAND,
  clockOffsetMs,
  copyHolderOf,
  isDatedInFuture,
  isRehearsal,
  type Node,
  type NodeId,
  nameOf,
  parseInstant,
  projectDirectories,
  type StandbyInventory,
} from '../../../model/index.ts';
import { describeRecoveries } from '../../../status/index.ts';
import type { View } from '../../../store/index.ts';
import { demoteNode, isManager } from '../../docker/swarm/nodes.ts';
import { apiError } from '../../errors.ts';
import { invalid } from '../../http/errors.ts';
import type { Exchange } from '../../http/exchange.ts';
import { json } from '../../http/response.ts';
import { findSubject } from '../../lookup/objects.ts';
import { commit, consistentView, requireManager } from '../../manager/manager-access.ts';
import type { ApiPorts } from '../../ports.ts';
import { requireVolumes } from '../../volumes-port.ts';
import type { Handlers } from '../handlers.ts';
import { warningFields } from '../warnings.ts';
import { readInventory } from './moves.ts';
import { newerCopyWarnings, type Replacement } from './newer-copies.ts';
import { credentialsOf, requireLocation } from './repository.ts';

export function recoveryHandlers(ports: ApiPorts) {
  const { swarm } = ports;
  return {
    'POST /cluster-restore': async ({ signal }, body) =>
      json(await restoreCluster(ports, body, signal).catch(explainReadFailure)),
    'GET /cluster-restore': async ({ signal }) => json(describeClusterRestore(await consistentView(swarm, signal))),
    'POST /cluster-restore/images/{id}': (exchange) => restoreImage(ports, exchange),
    'POST /cluster-restore/start': async ({ signal }) => {
      await commit(swarm, signal, 'the nodes', (view) => clusterRestoreStart(view, requireClusterRestore(view)));
      return json({});
    },
    'POST /nodes/{id}/recovery': async (exchange, body) => json(await recoverNode(ports, exchange, body)),
    'GET /recovery': async ({ signal }) => {
      const view = await consistentView(swarm, signal);
      return json({ ...describeRecoveries(view), Services: unreadyServices(view, requireManager(swarm).storeNow()) });
    },
    'GET /unstable-services': async ({ signal }) =>
      json(unreadyServices(await consistentView(swarm, signal), requireManager(swarm).storeNow())),
  } satisfies Handlers;
}

async function restoreCluster(
  ports: ApiPorts,
  request: ClusterRestoreRequest,
  signal: AbortSignal,
): Promise<RecoveryPlan> {
  const { clusterRestore: host, swarm, clock, wall = clock, random } = ports;
  if (host === undefined || swarm.membership().kind !== 'inactive') throw apiError('already-in-swarm');
  const { IsRehearsal, Before } = request;
  const before = Before === undefined ? Number.POSITIVE_INFINITY : parseInstant(Before);
  if (before === undefined) throw invalid('Before must be a time in RFC 3339 format');
  const location = requireLocation(request.Location);
  const access = { Location: location.text, Credentials: credentialsOf(location, request, undefined) };

  const repository = requireVolumes(ports);
  // The content of an image does not depend on when it was saved.
  const isCandidate = ({ Kind, Time }: BackupSnapshot) => Kind === 'image' || Date.parse(Time) < before;
  const { all, warnings } = await listForRecovery(ports, access, signal);
  const candidates = all.filter(isCandidate);
  const saved = chooseState(candidates, request.Cluster);
  const useEarlier = ({ Time }: BackupSnapshot) => `to use earlier backups, add: --before ${Time}`;
  rejectRefusedBackups([saved], useEarlier);
  const snapshots = candidates.filter(({ ClusterID }) => ClusterID === saved.ClusterID);
  const state = await host
    .readState(repository.readSnapshot(access, saved, signal), request.Passphrase ?? access.Credentials.Password)
    .catch((error: unknown) => {
      if (error instanceof RucheError && error.code === 'backup-key-wrong')
        throw invalid(
          `the cluster state of ${formatTimestamp(saved.Time)} is encrypted with the password that the repository had at that time; name a file with that password with --passphrase-file`,
        );
      if (!(error instanceof RucheError && error.code === 'restic-damaged')) throw error;
      throw invalid(`snapshot ${saved.ID.slice(0, 8)} of the cluster state is damaged; ${useEarlier(saved)}`);
    });
  const plan = planClusterRestore(state, { Location: access.Location, SavedAt: saved.Time, IsRehearsal }, snapshots);
  rejectRefusedBackups(backupsOf(plan, snapshots), useEarlier);
  const running = IsRehearsal || request.Force ? [] : await host.reachableManagers([...state.list('node')]);
  if (running.length > 0)
    throw invalid(
      `managers of this cluster still respond at ${formatList(running)}, and two copies would mix their backups; turn them off, add --rehearsal to try the recovery, or add --force if those are other machines now`,
    );

  const images = plan.spec.Images.filter(({ IsCurrent }) => IsCurrent);
  const contents = (['service', 'secret', 'certificate'] as const).map((kind) => plural(state.count(kind), kind));
  const Items: RecoveryPlan['Items'] = [
    { Kind: 'state', Name: contents.join(', '), Snapshot: summaryOf(saved) },
    ...images.map(({ Name, Snapshot }) => ({ Kind: 'image' as const, Name, Snapshot: summaryOf(Snapshot) })),
    ...volumeItems(state, plan),
  ];
  warnings.push(...futureWarnings(Items, wall.now()));
  if (request.DryRun) warnings.push(...(await projectFileWarnings(ports, state, plan, access, signal)));
  else {
    const context = { now: wall.now() - clockOffsetMs(state), random };
    await host.startManager(
      state,
      restoredStateChanges(state, plan, access.Credentials, context),
      request.AdvertiseAddr,
      signal,
    );
  }
  return { ClusterID: saved.ClusterID, Items, ...warningFields([...warnings, ...plan.warnings]) };
}

/** A plan must not pass over a damaged snapshot without saying so. */
async function listForRecovery(ports: ApiPorts, access: RepositoryAccess, signal: AbortSignal) {
  const warnings: Warning[] = [];
  const listed = await requireVolumes(ports).listSnapshots(access, signal, ({ Path, Time }) => {
    warnings.push(
      warning(
        'backup-doubtful',
        Path.slice(1),
        `the snapshot of ${Path.slice(1)} from ${formatTimestamp(Time)} cannot be read, so it is not used`,
      ),
    );
  });
  for (const { Path, Problem } of listed)
    if (Problem !== undefined) warnings.push(warning('backup-doubtful', Path.slice(1), Problem));
  // A plan names a missing image by itself, and an image can be built again.
  return { all: listed.filter(({ Kind, Problem }) => Kind !== 'image' || Problem === undefined), warnings };
}

function backupsOf({ recoveries }: Pick<DataPlan, 'recoveries'>, all: readonly BackupSnapshot[]): BackupSnapshot[] {
  const ids = new Set(recoveries.flatMap(({ Volumes }) => Volumes.map(({ Snapshot }) => Snapshot?.ID)));
  return all.filter(({ ID }) => ids.has(ID));
}

/** Throws if the tags of a chosen backup are damaged or too new. Only the user may settle for older data, or for none. */
function rejectRefusedBackups(chosen: readonly BackupSnapshot[], advise: (backup: BackupSnapshot) => string): void {
  const refused = chosen.find(({ Problem }) => Problem !== undefined);
  if (refused !== undefined) throw invalid(`${refused.Problem}; ${advise(refused)}`);
}

/** A snapshot that a wrong clock has dated in the future is chosen although later ones may exist. */
function futureWarnings(items: RecoveryPlan['Items'], nowMs: number): Warning[] {
  return items.flatMap(({ Kind, Name, Snapshot }) => {
    if (Kind === 'image' || Snapshot === undefined || !isDatedInFuture(Snapshot, nowMs)) return [];
    const subject = Kind === 'state' ? 'the cluster state' : Name;
    const message = `the backup of ${subject} is dated in the future, at ${formatTimestamp(Snapshot.Time)}, so it may not be the newest`;
    return warning('backup-doubtful', subject, message);
  });
}

/** Names the snapshots to which the later releases of a project cannot be applied. Only a plan needs this, and it reads the repository. */
async function projectFileWarnings(
  ports: ApiPorts,
  view: View,
  { recoveries }: Pick<DataPlan, 'recoveries'>,
  access: RepositoryAccess,
  signal: AbortSignal,
): Promise<Warning[]> {
  const warnings: Warning[] = [];
  for (const { Name, RecordID, Snapshot } of recoveries.flatMap(({ Volumes }) => Volumes)) {
    const record = view.get('volumeRecord', RecordID);
    if (record === undefined || Snapshot?.Kind !== 'files') continue;
    const directory = servicesOfRecord(view, record)
      .flatMap(({ Spec }) => projectDirectories(Spec.TaskTemplate))
      .find(({ Volume, Image }) => Volume === Name && Image !== undefined);
    if (directory === undefined) continue;
    try {
      if (await requireVolumes(ports).listsProjectFiles(access, Snapshot, signal)) continue;
      warnings.push(
        warning(
          'file-conflict',
          Name,
          `the project's files in ${directory.Path} return to their state of ${formatTimestamp(Snapshot.Time)}, because the backup of ${Name} does not list them; a deployment sends such a file again only after you change it`,
        ),
      );
    } catch (error) {
      signal.throwIfAborted();
      warnings.push(warning('backup-doubtful', Name, `the backup of ${Name} cannot be read: ${messageOf(error)}`));
    }
  }
  return warnings;
}

/** The usual message suggests a new repository. */
function explainReadFailure(error: unknown): never {
  if (!(error instanceof RucheError && error.code === 'restic-wrong-password')) throw error;
  throw invalid(
    `wrong password for the backup repository; use the file that was given to "${COMMAND.backupRepositorySet}"`,
  );
}

function summaryOf({ ID, Time, SizeBytes }: Pick<BackupSnapshot, 'ID' | 'Time' | 'SizeBytes'>) {
  return { ID, Time, SizeBytes };
}

function volumeItems(view: View, { recoveries }: Pick<DataPlan, 'recoveries'>): RecoveryPlan['Items'] {
  return recoveries
    .flatMap(({ Volumes }) => Volumes)
    .map(({ Name, RecordID, Snapshot }) => ({
      Kind: 'volume',
      Name,
      Hostname: view.get('volumeRecord', RecordID)?.Hostname ?? '',
      ...(Snapshot && { Snapshot: summaryOf(Snapshot) }),
    }));
}

function requireClusterRestore(view: View): ClusterRestore {
  const restore = view.get('clusterRestore', CLUSTER_RESTORE_ID);
  if (restore === undefined)
    throw controlError('object-not-found', { object: 'restore of cluster', id: view.cluster()?.ID ?? '' });
  return restore;
}

function describeClusterRestore(view: View): ClusterRestoreInfo {
  const { Spec, IsStarted } = requireClusterRestore(view);
  const needed = imagesToReplicate(view);
  const missing = Spec.Images.filter(
    ({ ID }) => needed.has(ID) && !view.get('replicatedImage', ID)?.Spec.Copies.length,
  );
  return {
    ClusterID: view.cluster()?.ID ?? '',
    Location: Spec.Location,
    SavedAt: Spec.SavedAt,
    IsRehearsal: Spec.IsRehearsal,
    IsStarted,
    MissingImages: missing.map(({ ID, Name, IsCurrent }) => ({ ID, Name, IsCurrent })),
    Warnings: [...Spec.Warnings],
  };
}

async function restoreImage(ports: ApiPorts, exchange: Exchange) {
  const { signal } = exchange;
  const id = exchange.param('id');
  const view = await consistentView(ports.swarm, signal);
  const image = requireClusterRestore(view).Spec.Images.find(({ ID }) => ID === id);
  if (image === undefined) throw controlError('object-not-found', { object: 'image', id });
  const copies = ports.imageCopies?.();
  if (copies === undefined) throw apiError('manager-not-ready');
  await copies.importImage(
    id,
    requireVolumes(ports).readSnapshot(repositoryAccess(view), image.Snapshot, signal),
    signal,
  );
  return json({});
}

async function recoverNode(
  ports: ApiPorts,
  exchange: Exchange,
  { DryRun = false, Force: isForced = false },
): Promise<RecoveryPlan> {
  const { swarm, random } = ports;
  const { signal } = exchange;
  const findLostNode = (view: View) => {
    const node = findSubject(view, 'node', exchange);
    if (node.Status.State === 'down') return node;
    throw invalid(
      advise`${nameOf('node', node)} is not down, so it has newer data than its backups; to retire it, run "${{ Kind: 'remove-node', Node: nameOf('node', node) }}", and add --move-to for data without a standby`,
    );
  };
  const initial = await consistentView(swarm, signal);
  const ClusterID = initial.cluster()?.ID ?? '';
  const hasRepository = findRepository(initial) !== undefined;
  const records = [...initial.find('volumeRecord', 'node', findLostNode(initial).ID)];
  // A node with nothing to restore can be replaced even if the repository is unreachable.
  const needsBackups = records.some((record) => !canRebuild(initial, record));
  const access = hasRepository && needsBackups ? repositoryAccess(initial) : undefined;
  const listing = access && (await listForRecovery(ports, access, signal));
  const snapshots = listing?.all.filter((snapshot) => snapshot.ClusterID === ClusterID) ?? [];
  const sources = { snapshots, inventories: await readInventories(ports, initial, findLostNode(initial), signal) };

  const view = await consistentView(swarm, signal);
  const node = findLostNode(view);
  const plannedAt = requireManager(swarm).storeNow();
  // The removal checks this too, but by then the node has been demoted.
  if (!isForced && node.Internal.HasLeft !== true) rejectUnstoppedWriter(view, node, plannedAt);
  const plan = planNodeRecovery(view, node, sources);
  rejectRefusedBackups(
    backupsOf(plan, snapshots),
    () =>
      `to use an earlier backup, restore that volume first with "${COMMAND.volumeRestore} --snapshot ID --node NODE"`,
  );
  // A dry run fails for the same reasons as the failovers would.
  promotionCreations(view, plan.promotions, { now: plannedAt, random });
  const description = {
    ClusterID,
    Items: volumeItems(view, plan),
    Failovers: plan.promotions.map(describePromotion),
    ...affectedServices(view, node, plannedAt, plan.promotions),
    CanBackUp: hasRepository && !isRehearsal(view),
  };
  const ofClock = futureWarnings(description.Items, plannedAt + clockOffsetMs(view));
  const warnings = [...(listing?.warnings ?? []), ...plan.warnings, ...ofClock];
  if (DryRun) warnings.push(...(await newerCopyWarnings(ports, exchange, view, replacedByBackups(view, plan))));
  if (!DryRun && isManager(node)) await demoteNode(ports, exchange);
  if (!DryRun)
    await commit(swarm, signal, 'the node', (latest, now) =>
      nodeRecovery(latest, findLostNode(latest), { ...sources, isForced }, { now, random }),
    );
  else if (access !== undefined) warnings.push(...(await projectFileWarnings(ports, view, plan, access, signal)));
  return { ...description, ...warningFields(warnings) };
}

/** The plan already says why it does not use the copy on a standby, so this leaves out the volumes that have one. */
function replacedByBackups(view: View, { recoveries }: Pick<DataPlan, 'recoveries'>): Replacement[] {
  // The plan advises on a standby's copy for its whole group. Advice for only some volumes would mix two times.
  const hasStandby = (id: string) => {
    const record = view.get('volumeRecord', id);
    const group = record && (findFailoverGroup(view, record)?.records ?? [record]);
    return group?.some((member) => copyHolderOf(member) !== undefined) === true;
  };
  return recoveries
    .flatMap(({ Volumes }) => Volumes)
    .filter(({ RecordID }) => !hasStandby(RecordID))
    .map(({ RecordID, Snapshot }) => ({ recordId: RecordID, successor: Snapshot }));
}

/** It rejects if a standby that is not down fails to respond, because a backup would lose more than its copy. */
async function readInventories(ports: ApiPorts, view: View, lost: Node, signal: AbortSignal) {
  const inventories = new Map<NodeId, StandbyInventory>();
  for (const [standby, copies] of Map.groupBy(copiesOfNode(view, lost.ID), ({ holder }) => holder)) {
    if (standby.Status.State === 'down') continue;
    const recordIds = copies.flatMap(({ group }) => group.records.map(({ ID }) => ID));
    const target = { NodeID: standby.ID, Hostname: nameOf('node', standby) };
    inventories.set(standby.ID, await readInventory(ports, target, recordIds, signal));
  }
  return inventories;
}

function describePromotion({ group, holder, copiedAt }: Promotion) {
  const Volumes = group.records.map(({ Name }) => Name);
  return { Volumes, Target: nameOf('node', holder), WritesMissingSince: copiedAt };
}
