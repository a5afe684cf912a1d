/** Lists and restores removed stacks. See docs/design/copies.md. */

import { compareText, formatList, formatTimestamp, type Instant, messageOf, RucheError } from '../../../base/index.ts';
import type { RequestOf, RestorePlanInfo, StackRestorePlan, TrashedStackInfo } from '../../../contract/index.ts';
import {
  allOf,
  allTrashedStacks,
  controlError,
  hostnameOfData,
  isLeftBehind,
  itemsOf,
  keptVolumeWarnings,
  mayBeSameHost,
  nextRestoreWrite,
  StagedView,
  type TrashedStack,
  timeOfDay,
  trashedRecordsOf,
  trashedStacks,
  volumesRemovedLater,
  type Warning,
  warning,
  withoutHiddenNames,
} from '../../../control/index.ts';
import {
  advise,
  type BackupSnapshot,
  COMMAND,
  describeCopyOrigin,
  describeUnverified,
  describeVolumes,
  isSetAside,
  nameOf,
  newestCopy,
  quoteCommand,
  restoreCommand,
  TRASH_VOLUME_PREFIX,
  type VolumeRecord,
  type VolumeStep,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { denied } from '../../http/errors.ts';
import type { Exchange } from '../../http/exchange.ts';
import { commit, consistentView, requireManager } from '../../manager/manager-access.ts';
import type { ApiPorts } from '../../ports.ts';
import { listLocalSnapshots } from '../volumes/local-snapshots.ts';
import { volumesOnNode } from '../volumes/operations.ts';
import { prepareRestore } from '../volumes/restores.ts';
import { warningFields } from '../warnings.ts';
import { startOperation } from './start-operation.ts';
import type { Submit } from './submit.ts';

export function listTrashedStacks(view: View): TrashedStackInfo[] {
  return allTrashedStacks(view)
    .sort((a, b) => Date.parse(a.removedAt) - Date.parse(b.removedAt))
    .map((removal) => ({
      Name: removal.name,
      RemovedAt: removal.removedAt,
      ExpiresAt: timeOfDay(view, removal.expiresAt),
      Volumes: [...new Set(trashedRecordsOf(removal).map(({ Name }) => Name))].sort(),
    }));
}

/**
 * Puts back what the store had of a removed stack, which grants nothing that its operators lacked before the removal. It
 * then submits one rollback, whose first steps restore the volumes. Those steps and the rollback are authorized as usual.
 *
 * @throws {RucheError} `stack-conflict` if the stack exists again, if the node of a volume does not respond, or if
 *   a volume would start empty without `AllowEmptyVolumes`.
 */
export async function restoreStack(
  ports: ApiPorts,
  submit: Submit,
  exchange: Exchange,
  { RemovedAt, AllowEmptyVolumes, DryRun }: RequestOf<'POST /stacks/{name}/restore'>,
): Promise<StackRestorePlan> {
  const { swarm, random } = ports;
  const name = exchange.param('name');
  exchange.subject = { id: undefined, name };
  const view = await consistentView(swarm, exchange.signal);
  const removal = trashedStacks(view, name).find(({ removedAt }) => removedAt === RemovedAt);
  if (removal === undefined) throw controlError('object-not-found', { object: 'removed stack', id: name });
  if (exchange.identity?.permissions.hasOperatedSince(name, removal.removedAt) === false)
    throw denied(`your account has changed since ${name} was removed, so restoring it requires the admin role`);

  // An earlier attempt may have restored some of the volumes.
  const isDataMissing = ({ ID }: VolumeRecord) => {
    const current = view.get('volumeRecord', ID);
    return current === undefined || current.Problem !== undefined;
  };
  const { Snapshots, Unverified, Missing } = await listLocalSnapshots(ports, exchange);
  // `ruche stack rm --volumes` keeps the records if a node with data is down, but it has emptied the other nodes by then.
  const isEmptied = (record: VolumeRecord) => {
    const copy = chooseCopy(record, Snapshots);
    return copy !== undefined && isRemovedVolume(record, copy) && !isLeftBehind(record);
  };
  const trashed = trashedRecordsOf(removal);
  const kept = [...view.find('volumeRecord', 'stack', name)].filter(({ ID }) =>
    trashed.every((each) => each.ID !== ID),
  );
  const missing = [...trashed.filter(isDataMissing), ...kept.filter(isEmptied)];
  checkNoRejoinedHost(view, name, missing, Unverified);
  // A node that is down is asked for its copies only if it had reported its trash by then.
  const isSilent = ({ NodeID }: VolumeRecord) =>
    view.get('node', NodeID)?.Status.State === 'down' || Missing.some((node) => node.NodeID === NodeID);
  const silent = missing.find(isSilent);
  if (silent !== undefined) {
    const reason = `${hostnameOfData(view, silent)} has data of stack ${name}, but it does not respond; wait for it, or remove that node to use the copies on the others`;
    throw controlError('stack-conflict', { reason });
  }
  const choices = missing.map((record) => ({ record, copy: chooseCopy(record, Snapshots) }));
  const absent = choices.flatMap(({ record, copy }) => (copy && isRemovedVolume(record, copy) ? [] : record));
  await checkNoUnknownTrash(ports, view, absent, exchange.signal);
  const lost = choices.flatMap(({ record, copy }) => (copy === undefined ? record : []));
  if (lost.length > 0 && !AllowEmptyVolumes) throw emptyStartError(view, removal, lost);
  const records = choices.flatMap(({ record, copy }) => (copy === undefined ? [] : record));
  const removedLater = volumesRemovedLater(view, removal, Snapshots);

  const nextWrite = (state: View, now: Instant) => nextRestoreWrite(state, removal, records, { now, random });
  const restored = new StagedView(view);
  for (let write = nextWrite(restored, view.storeTime); write; write = nextWrite(restored, view.storeTime))
    restored.add(write);

  const [revision] = itemsOf(removal, 'revision');
  const copies = [...choices.flatMap(({ copy }) => copy ?? []), ...removedLater];
  const Volumes = copies.map(({ Volume = '', NodeID, Hostname, ID }) => ({
    Name: Volume,
    NodeID,
    Hostname,
    Snapshot: ID,
  }));
  const losses = choices.flatMap(({ record, copy }) => describeLoss(view, record, copy) ?? []);
  // Without a record, only the nodes know which of them had the last generation.
  const doubts = (removedLater.length === 0 ? [] : Missing).map(({ Hostname }) =>
    warning('data-at-risk', name, `${Hostname} does not respond, and its trash may have newer data of the stack`),
  );
  const gaps = [...losses, ...doubts, ...keptVolumeWarnings(view, removal, copies)];
  const restores = await Array.fromAsync(copies, (copy) =>
    prepareRestore(ports, exchange, { Node: copy.NodeID }, { view: restored, snapshots: [copy] }),
  );
  const risks = restores.flatMap(({ plan }) => (plan.NeedsConfirmation ? describeRisks(name, plan) : []));
  const plan = {
    HasVariables: itemsOf(removal, 'stackVariables').length > 0,
    ...(revision && { Revision: revision.Record.Number }),
    Volumes: Volumes.sort((a, b) => compareText(a.Name, b.Name) || compareText(a.Hostname, b.Hostname)),
    ...warningFields([...gaps, ...(gaps.length > 0 ? describeClaims(name, Unverified) : []), ...risks]),
  };
  if (DryRun) return plan;

  const steps = restores.map(({ step }) => step);
  for (let isComplete = false; !isComplete;)
    await commit(swarm, exchange.signal, 'the stack', (latest, now) => {
      const write = nextWrite(latest, now);
      isComplete = write === undefined;
      return write ?? allOf([]);
    });
  return { ...plan, ...(await startRestored(ports, submit, exchange, plan.Revision, steps)) };
}

/** Starts the revision after its data. If that is refused, as when another stack has its port by now, the data still returns. */
async function startRestored(
  ports: ApiPorts,
  submit: Submit,
  exchange: Exchange,
  revision: number | undefined,
  steps: readonly VolumeStep[],
): Promise<Pick<StackRestorePlan, 'Deployment' | 'Operation' | 'Obstacle'>> {
  const stack = exchange.param('name');
  const restoreData = async () => {
    const request = { subject: { Kind: 'restore' }, members: [], stacks: [stack], steps } as const;
    return steps.length === 0 ? {} : { Operation: await startOperation(ports, exchange, () => request) };
  };
  if (revision === undefined) return await restoreData();
  try {
    // This endpoint has none of the query parameters of a plan, so they keep their defaults.
    const plan = await submit(exchange as Parameters<Submit>[0], {
      request: { kind: 'rollback', stack, revision, isFromTrash: true },
      purpose: 'restore',
      volumeSteps: steps,
    });
    return { Deployment: plan.Revision };
  } catch (error) {
    if (!(error instanceof RucheError) || error.kind === 'unavailable' || error.kind === 'internal') throw error;
    const permissions = exchange.identity?.permissions;
    const shown = permissions ? withoutHiddenNames(error, requireManager(ports.swarm).view(), permissions) : error;
    return { ...(await restoreData()), Obstacle: messageOf(shown) };
  }
}

/** Describes a restore that does more than fill an empty volume. */
function describeRisks(stack: string, { Volumes, Hostname, Services, Warnings }: RestorePlanInfo): Warning[] {
  const replaced = Volumes.filter(({ Exists }) => Exists).map(({ Name }) => Name);
  const effects = [
    ...(replaced.length > 0 ? [`this replaces the data in ${describeVolumes(replaced)} on ${Hostname}`] : []),
    ...(Services.length > 0 ? [`this stops ${formatList(Services)}, which then gets the restored data`] : []),
  ];
  return [...effects, ...Warnings].map((message) => warning('data-at-risk', stack, message));
}

/**
 * Throws if the host of a removed volume has joined again as a new node, and reports that volume in its trash. The copy
 * is unverified, so only a user may choose it, but the stack must not start without it either.
 */
function checkNoRejoinedHost(
  view: View,
  stack: string,
  missing: readonly VolumeRecord[],
  unverified: readonly BackupSnapshot[],
): void {
  const copies = missing.flatMap((record) => {
    const isOnHost = ({ NodeID, Hostname }: BackupSnapshot) =>
      Hostname === hostnameOfData(view, record) && mayBeSameHost(view, record.NodeID, NodeID);
    return chooseCopy(record, unverified.filter(isOnHost).filter(isSetAside)) ?? [];
  });
  const [first] = copies;
  if (first === undefined) return;
  const onHost = copies.filter(({ NodeID }) => NodeID === first.NodeID);
  const command = restoreCommand(onHost.map(({ ID }) => ID));
  const reason = `${first.Hostname} has joined again as a new node, and has data of stack ${stack} in its trash; ${describeUnverified(first)}, and otherwise remove the node; to use it, run "${command}", and then this command again`;
  throw controlError('stack-conflict', { reason });
}

/**
 * Throws if the node of a volume that the trash seems to lack has trashed data whose mark it cannot read. A node lists
 * only such data among its ordinary volumes. It may be that volume, so the stack must not start without it.
 */
async function checkNoUnknownTrash(
  ports: ApiPorts,
  view: View,
  absent: readonly VolumeRecord[],
  signal: AbortSignal,
): Promise<void> {
  for (const [nodeId, records] of Map.groupBy(absent, ({ NodeID }) => NodeID)) {
    const node = view.get('node', nodeId);
    if (node === undefined) continue;
    const volumes = await volumesOnNode(ports, { NodeID: nodeId, Hostname: nameOf('node', node) }, signal);
    const unknown = volumes.find(({ Name }) => Name.startsWith(TRASH_VOLUME_PREFIX));
    if (unknown === undefined) continue;
    const names = describeVolumes(records.map(({ Name }) => Name));
    const reason = advise`${nameOf('node', node)} has ${unknown.Name} in its trash without a readable mark, and that may be the data of ${names}; see "${{ Kind: 'show-status' }}", or save it with "${COMMAND.volumeExport}" and then remove it`;
    throw controlError('stack-conflict', { reason });
  }
}

/** Points to the unverified copies of a stack that would lack data. After an older cluster state was restored, they may be real. */
function describeClaims(stack: string, unverified: readonly BackupSnapshot[]): Warning[] {
  const hostnames = new Set(unverified.flatMap(({ Stack, Hostname }) => (Stack === stack ? Hostname : [])));
  if (hostnames.size === 0) return [];
  const message = advise`the unverified copies on ${formatList([...hostnames].sort())} are not used, because the cluster has no record of that data there; to list them, run: ${{ Kind: 'list-trash' }}`;
  return [warning('data-not-restored', stack, message)];
}

/** Returns the removed volume itself, or else the newest copy of the same generation. */
function chooseCopy(record: VolumeRecord, copies: readonly BackupSnapshot[]): BackupSnapshot | undefined {
  const ofRecord = copies.filter(
    ({ VolumeIDs, Local }) =>
      VolumeIDs?.includes(record.ID) && (Local?.Generation ?? record.Generation) === record.Generation,
  );
  return newestCopy(ofRecord.filter((copy) => isRemovedVolume(record, copy))) ?? newestCopy(ofRecord);
}

function isRemovedVolume({ NodeID }: VolumeRecord, copy: BackupSnapshot): boolean {
  return copy.NodeID === NodeID && copy.Local?.Reason === 'removed';
}

/** Returns the error for a stack that would start without the data of some volumes. */
function emptyStartError(view: View, { name, removedAt }: TrashedStack, lost: readonly VolumeRecord[]): RucheError {
  const causes = lost.map((record) => describeAbsence(view, record)).join('; ');
  const start = { Kind: 'restore-stack', Stack: name, RemovedAt: removedAt, AllowEmptyVolumes: true } as const;
  const saved = lost.find(({ LastBackup }) => LastBackup !== undefined);
  const reason =
    saved === undefined
      ? advise`${causes}; to start the stack without that data, run: ${start}`
      : advise`${causes}; to start the stack without that data, run "${start}", and then restore a backup from "${{ Kind: 'search-snapshots', Name: saved.Name }}"`;
  return controlError('stack-conflict', { reason });
}

function describeAbsence(view: View, record: VolumeRecord): string {
  const hasLostNode = view.get('node', record.NodeID) === undefined;
  const cause = hasLostNode ? 'that node has been removed' : 'it has been deleted or lost';
  return `the trash does not have volume ${record.Name} from ${hostnameOfData(view, record)}, because ${cause}`;
}

function describeLoss(view: View, record: VolumeRecord, copy: BackupSnapshot | undefined): Warning | undefined {
  if (copy !== undefined && isRemovedVolume(record, copy)) return undefined;
  const { Name, LastBackup } = record;
  const parts = [describeAbsence(view, record)];
  if (copy === undefined) parts.push('it starts empty');
  else if (isSetAside(copy)) parts.push(`it gets ${describeCopyOrigin(copy)} on ${copy.Hostname}`);
  else parts.push(`it gets the copy on ${copy.Hostname} from ${formatTimestamp(copy.Time)}`);
  if (copy === undefined && LastBackup !== undefined)
    parts.push(`to find its backups, run ${quoteCommand({ Kind: 'search-snapshots', Name })}`);
  return warning('data-not-restored', Name, parts.join('; '));
}
