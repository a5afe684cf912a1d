/**
 * Restores a removed stack from the trash, and deletes it from there when it expires. See docs/design/copies.md.
 *
 * A volume record is the entry in the cluster's store that tracks which node has the current data of a volume.
 */

import { formatList } from '../../../base/index.ts';
import {
  advise,
  type BackupSnapshot,
  chooseFromTrash,
  commandOf,
  dataMounts,
  dataNameOf,
  equalCanonical,
  isHostPath,
  listCandidates,
  type NodeId,
  potentialDataMounts,
  type RevisionRecord,
  type StoredStack,
  stackId,
  stackRevisionId,
  stackVariablesId,
  type TrashedObject,
  type TrashedRevision,
  type VolumeRecord,
} from '../../../model/index.ts';
import type { Change, Transaction, View } from '../../../store/index.ts';
import { controlError } from '../../errors.ts';
import { keyedLoop } from '../../runtime/keyed-loop.ts';
import type { Loop, LoopContext } from '../../runtime/loop.ts';
import { eachInSteps } from '../../runtime/steps.ts';
import { type Decision, settled, Worklist } from '../../runtime/worklist.ts';
import { initialMeta, type Warning, type WriteContext, warning } from '../../runtime/write-context.ts';
import { unchanged } from '../../runtime/writes.ts';
import {
  allTrashedStacks,
  describeVolumeRecord,
  expiryOf,
  findVolumeRecord,
  itemsOf,
  RecordWrites,
  type TrashedStack,
  trashedRecordsOf,
  trashedStacks,
} from '../../volumes/records/index.ts';
import { revisionCreation } from './plan/submission/revision-history.ts';
import { servicesOfStack } from './revisions/lookup.ts';
import { volumesUsedOutside } from './revisions/stack-volumes.ts';
import { DEFAULT_TIMEOUT_MS } from './rollout/progress.ts';

/** How often an expired removal is examined again while it waits for a node that is down. */
const RECHECK_MS = 3_600_000;

/**
 * Returns the next write that puts a removed stack back, or `undefined` if none is left. An interrupted restore can
 * therefore be repeated.
 *
 * The result is a stack without services, whose history has its last revision for a rollback. Its volume records say
 * that their data is missing, so no task starts until a restore has brought that back from the nodes.
 *
 * @param records Those of the removal's volume records of which a copy is left.
 * @throws {RucheError} `stack-conflict` if something else has taken the place of the stack.
 */
export function nextRestoreWrite(
  view: View,
  removal: TrashedStack,
  records: readonly VolumeRecord[],
  context: WriteContext,
): Transaction | undefined {
  checkNoSuccessor(view, removal);
  const [revision] = itemsOf(removal, 'revision');
  return (
    nextRecordWrite(view, records, context) ??
    nextObjectWrite(view, removal) ??
    (revision && historyWrite(view, removal, revision, context))
  );
}

/**
 * Throws if the stack has been deployed again since its removal. Mixing the old data with the passwords of a new
 * deployment would leave neither of them working.
 */
function checkNoSuccessor(view: View, removal: TrashedStack): void {
  const { name, removedAt } = removal;
  const records = trashedRecordsOf(removal);
  const [trashedVariables] = itemsOf(removal, 'stackVariables');
  const variables = view.get('stackVariables', stackVariablesId(name));
  const isRestored = ({ ID }: VolumeRecord) => records.some((record) => record.ID === ID);
  const isDeploying = (view.get('stack', stackId(name))?.Deployment.Phase ?? 'ended') !== 'ended';
  const hasOtherVariables =
    variables !== undefined &&
    trashedVariables !== undefined &&
    !equalCanonical(variables.Internal.Variables, trashedVariables.Object.Internal.Variables);
  // A volume keeps its ID when it is restored. If the stack has run with it since, and a later removal has left it in
  // place, it has newer data than the trash, although it looks like the result of an interrupted restore.
  const lastRemoval = laterRemovals(view, removal).at(-1);
  const hasNewerData = lastRemoval !== undefined && trashedRecordsOf(lastRemoval).length === 0;
  // Every removal leaves these in place, so they are no sign of a later deployment.
  const usedOutside = volumesUsedOutside(view, name);
  const isNeverRemoved = ({ Name }: VolumeRecord) => isHostPath(Name) || usedOutside.has(Name);
  const volumes = [...view.find('volumeRecord', 'stack', name)].filter((record) => !isNeverRemoved(record));
  const hasOtherVolumes = records.length > 0 && volumes.some((record) => hasNewerData || !isRestored(record));
  const obstacles = [
    ...(isDeploying || servicesOfStack(view, name).size > 0 ? ['services'] : []),
    ...(hasOtherVariables ? ['other variables'] : []),
    ...(hasOtherVolumes ? ['other volumes'] : []),
  ];
  if (obstacles.length === 0) return;
  const hasData = records.length > 0 || hasOtherVariables;
  const removalCommand = commandOf({ Kind: hasData ? 'trash-stack' : 'remove-stack', Stack: name });
  const reason = advise`stack ${name} has ${formatList(obstacles)} now; to replace it with the stack that was removed, move it to the trash first: ${removalCommand} && ${{ Kind: 'restore-stack', Stack: name, RemovedAt: removedAt }}`;
  throw controlError('stack-conflict', { reason });
}

/** Returns the later removals of the same stack before which it had been running again, oldest first. */
function laterRemovals(view: View, { name, removedAt }: TrashedStack): TrashedStack[] {
  return trashedStacks(view, name).filter(
    (other) => Date.parse(other.removedAt) > Date.parse(removedAt) && itemsOf(other, 'revision').length > 0,
  );
}

/**
 * Returns the copies of the volumes that a removal has left in place, and that a user has then removed one by one. The
 * removal has no records of them, but the stack would start empty without them.
 *
 * @param copies The verified copies on the nodes. Their names and stacks come from the store.
 * @throws {RucheError} `stack-conflict` if it is unclear which copy has the last data of a volume.
 */
export function volumesRemovedLater(
  view: View,
  removal: TrashedStack,
  copies: readonly BackupSnapshot[],
): BackupSnapshot[] {
  const [nextRemoval] = laterRemovals(view, removal);
  const start = Date.parse(removal.removedAt);
  const end = nextRemoval === undefined ? Number.POSITIVE_INFINITY : Date.parse(nextRemoval.removedAt);
  const records = [...trashedRecordsOf(removal), ...view.find('volumeRecord', 'stack', removal.name)];
  const recordedNames = new Set(records.map(({ Name }) => Name));
  const earlier = copies.filter(({ Time }) => Date.parse(Time) < end);
  const removed = earlier.filter(({ Stack, Volume = '', Local, Time }) => {
    const isSinceRemoval = Date.parse(Time) >= start;
    return Stack === removal.name && Local?.Reason === 'removed' && isSinceRemoval && !recordedNames.has(Volume);
  });
  return Array.from(
    Map.groupBy(removed, ({ Volume }) => Volume),
    ([name, entries]) => {
      // A former primary that was down during the removal has an outdated volume, which a user may have removed last.
      const recordIds = entries.flatMap(({ VolumeIDs = [] }) => VolumeIDs);
      const candidates = earlier.filter(
        (copy) => entries.includes(copy) || copy.VolumeIDs?.some((id) => recordIds.includes(id)),
      );
      const chosen = chooseFromTrash(candidates, []);
      if (chosen !== undefined) return chosen;
      const reason = `it is unclear which data of volume ${name} the stack needs; restore that first, and then run this command again:${listCandidates(candidates)}`;
      throw controlError('stack-conflict', { reason });
    },
  );
}

/**
 * Warns about volumes that were purged, or that a removal has left in place and that no longer have the data of that time.
 *
 * @param restored The copies that the restore brings back.
 */
export function keptVolumeWarnings(view: View, removal: TrashedStack, restored: readonly BackupSnapshot[]): Warning[] {
  const hasKeptVolumes = itemsOf(removal, 'revision').length > 0 && trashedRecordsOf(removal).length === 0;
  const services = itemsOf(removal, 'revision').flatMap(({ Content }) => Content.Services);
  const hasMounts = services.some(({ Spec }) => potentialDataMounts(Spec).length > 0);
  if (!hasKeptVolumes || !hasMounts) return purgedVolumeWarnings(view, removal, restored);
  const warn = (reason: string) => [
    warning('data-not-restored', removal.name, `that removal left the volumes in place, ${reason}`),
  ];
  if (laterRemovals(view, removal).length > 0)
    return warn('and the stack has run since; a volume that is not restored keeps its newer data, or starts empty');
  const hasData = restored.length > 0 || [...view.find('volumeRecord', 'stack', removal.name)].length > 0;
  if (!hasData) return warn('but they have been deleted since, so the stack starts empty');
  return purgedVolumeWarnings(view, removal, restored);
}

/** A purge deletes the record of a volume too, so only the revision still names it. */
function purgedVolumeWarnings(view: View, removal: TrashedStack, restored: readonly BackupSnapshot[]): Warning[] {
  const services = itemsOf(removal, 'revision').flatMap(({ Content }) => Content.Services);
  const names = new Set(services.flatMap(({ Spec }) => dataMounts(Spec).map(dataNameOf)));
  const known = new Set([
    ...trashedRecordsOf(removal).map(({ Name }) => Name),
    ...restored.map(({ Volume }) => Volume),
  ]);
  const hasRecord = (name: string) => [...view.find('volumeRecord', 'volume', name)].length > 0;
  return [...names]
    .filter((name) => !isHostPath(name) && !name.includes('{{') && !known.has(name) && !hasRecord(name))
    .map((name) =>
      warning('data-not-restored', removal.name, `volume ${name} is not in the trash, so it starts empty`),
    );
}

function nextRecordWrite(view: View, records: readonly VolumeRecord[], context: WriteContext): Transaction | undefined {
  const record = records.find(({ ID }) => view.get('volumeRecord', ID) === undefined);
  if (record === undefined) return undefined;
  const occupant = findVolumeRecord(view, record.NodeID, record.Name);
  if (occupant !== undefined) {
    const reason = advise`${describeVolumeRecord(view, occupant)} has other data now; remove it first: ${{ Kind: 'remove-volume', Volume: record.Name }}`;
    throw controlError('stack-conflict', { reason });
  }
  const { Internal: _internal, Version: _version, Standby: _standby, ...fields } = record;
  const writes = new RecordWrites(view, context);
  // Mark the record as required, because the leader drops the record of a missing volume that is not.
  writes.create({ ...fields, State: 'marked', Problem: 'missing', IsRequired: true });
  return writes.transactions()[0];
}

function nextObjectWrite(view: View, removal: TrashedStack): Transaction | undefined {
  const items = [...itemsOf(removal, 'stackVariables'), ...itemsOf(removal, 'secret'), ...itemsOf(removal, 'config')];
  const item = items.find((each) => view.get(each.Kind, each.Object.ID) === undefined);
  if (item === undefined) return undefined;
  const { Kind: table, Object: object } = item;
  const put = { kind: 'put', table, object, newVersion: true } as Change; // An item has an object of its own table.
  const absent = { kind: 'absent', table, id: object.ID } as const;
  if (item.Kind === 'stackVariables') return { preconditions: [absent], changes: [put] };

  const { Name: name = '' } = item.Object.Spec;
  if (view.byName(item.Kind, name).length > 0) {
    const reason = advise`there is another ${item.Kind} ${name} now; remove it first: ${{ Kind: `remove-${item.Kind}`, Name: name }}`;
    throw controlError('stack-conflict', { reason });
  }
  return { preconditions: [absent, { kind: 'nameFree', table: item.Kind, name }], changes: [put] };
}

/** Gives the stack the history that it had when its removal ended, except that the last revision is still there. */
function historyWrite(
  view: View,
  { name, removedAt }: TrashedStack,
  { Record: release, Content, TracksDataSince, JobResults }: TrashedRevision,
  { now }: WriteContext,
): Transaction | undefined {
  const stored = view.get('stack', stackId(name));
  if (stored?.History.some((record) => equalCanonical(record, release))) return undefined;

  const times = { CreatedAt: removedAt, EndedAt: removedAt };
  const removal: RevisionRecord = { Number: release.Number + 1, Origin: 'removal', ...times, State: 'succeeded' };
  const stack: StoredStack = {
    ID: stackId(name),
    ...initialMeta(view, now),
    Spec: { Name: name },
    History: [release, removal],
    Deployment: { Phase: 'ended', Services: [], TimeoutMs: DEFAULT_TIMEOUT_MS, Result: 'succeeded' },
    ...(TracksDataSince !== undefined && { TracksDataSince }),
    ...(JobResults && { JobResults }),
    ...(stored?.Previews && { Previews: stored.Previews }),
    Internal: { Revision: 0 },
  };
  const dropped = stored?.History.filter((old) => stack.History.every((kept) => kept.Number !== old.Number)) ?? [];
  return {
    preconditions: [
      stored === undefined ? { kind: 'absent', table: 'stack', id: stack.ID } : unchanged('stack', stored),
    ],
    changes: [
      { kind: 'put', table: 'stack', object: stack, newVersion: true },
      revisionCreation(view, name, { record: release, content: Content }, now),
      revisionCreation(view, name, { record: removal, content: { Services: [], Networks: [], Payloads: [] } }, now),
      ...dropped.map(
        (old): Change => ({ kind: 'remove', table: 'stackRevision', id: stackRevisionId(name, old.Number) }),
      ),
    ],
  };
}

/**
 * Returns what the purge of a volume deletes in the store: its records in the trash, and the whole removal if it has
 * no other volume. It scans the trash.
 */
export function trashPurge(
  view: View,
  isPurged: (record: Pick<VolumeRecord, 'ID' | 'Name' | 'NodeID'>) => boolean,
): Transaction {
  const purged = allTrashedStacks(view).flatMap((removal) => {
    const records = trashedRecordsOf(removal);
    if (records.length > 0 && records.every(isPurged)) return removal.objects;
    return removal.objects.filter(({ Internal: { Item } }) => Item.Kind === 'volumeRecord' && isPurged(Item.Object));
  });
  const remembered = [...view.list('trashedObject')].filter(
    ({ Internal: { Item } }) =>
      Item.Kind === 'removedRecords' && Item.Records.every((record) => isPurged({ ...record, NodeID: Item.NodeID })),
  );
  return removalOf([...purged, ...remembered]);
}

function removalOf(objects: readonly TrashedObject[]): Transaction {
  return {
    // Another record may have been added to an object meanwhile.
    preconditions: objects.map((object) => unchanged('trashedObject', object)),
    changes: objects.map(({ ID }) => ({ kind: 'remove', table: 'trashedObject', id: ID })),
  };
}

function nodesOf({ Internal: { Item } }: TrashedObject): NodeId[] {
  if (Item.Kind === 'volumeRecord') return [Item.Object.NodeID];
  return Item.Kind === 'removedRecords' ? [Item.NodeID] : [];
}

/** Creates the loop that deletes what the trash has had for seven days. Its keys are those of `expiryKeyOf`. */
export function trashExpiryLoop(): Loop {
  const keys = new Worklist<string>('trash-expiry');
  const loop = keyedLoop({
    name: 'trash-expiry',
    keys,
    start: (view) => eachInSteps(view.list('trashedObject'), (object) => keys.mark(expiryKeyOf(object))),
    mark({ table, before, after }) {
      const object = table === 'trashedObject' ? (after ?? before) : undefined;
      if (object !== undefined) keys.mark(expiryKeyOf(object));
    },
    decide: decideExpiry,
  });
  return { ...loop, dependsOn: ({ table }) => table === 'trashedObject' };
}

/** The objects of a stack expire by removal, and any other object on its own. No ID is a valid name of a stack. */
const expiryKeyOf = ({ ID, Spec }: TrashedObject) => Spec.Stack ?? ID;

function decideExpiry(view: View, key: string, { now }: LoopContext): Decision {
  const single = view.get('trashedObject', key);
  const removals =
    single === undefined ? trashedStacks(view, key) : [{ objects: [single], expiresAt: expiryOf(single) }];
  if (removals.length === 0) return settled;
  // Keep the removal while a node with its volumes is down, because that node's trash does not expire either.
  const isAway = (nodeId: NodeId) => (view.get('node', nodeId)?.Status.State ?? 'ready') !== 'ready';
  const expired = removals.find(({ expiresAt, objects }) => now >= expiresAt && !objects.flatMap(nodesOf).some(isAway));
  if (expired !== undefined) return { transactions: [removalOf(expired.objects)] };
  const nextTimes = removals.map(({ expiresAt }) => (now < expiresAt ? expiresAt : now + RECHECK_MS));
  return { transactions: [], recheckAt: Math.min(...nextTimes) };
}
