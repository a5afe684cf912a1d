/** What `ruche status` and the notifications say about failovers. See docs/design/standby.md. */

import { formatList, formatMs, type Instant } from '../base/index.ts';
import {
  type ClusterStatus,
  commandOf,
  formatCopyAge,
  type Problem,
  parseReplica,
  quoteCommand,
  type Remedy,
} from '../contract/index.ts';
import {
  describeRejoinedData,
  describeReturn,
  type FailoverGroup,
  failoverGroupsOn,
  findDepartureObstacle,
  findFailoverObstacle,
  findLockHolder,
  findOperation,
  findPromotableCopy,
  findRejoinedNode,
  findStandbyGroup,
  hostnameOfData,
  isPrimaryLost,
  isRefusal,
  jobsToRepeat,
  jobsUndoneIn,
  listOperations,
  mainWriterOf,
  mayBeRemovedWithStack,
  nameOfGroup,
  outageOf,
  poolHealthOf,
  remedyOfVolume,
  type StandbyGroup,
  servicesOfRecord,
  stackOf,
  standbyNodeOf,
  timeOfDay,
} from '../control/index.ts';
import { nodeFencedAt, slotKeyOf } from '../control/replicas/tasks/index.ts';
import {
  type ClusterProblem,
  clockOffsetMs,
  copyHolderOf,
  databaseMountOf,
  describeVolumes,
  discardingBranches,
  hasOperationEnded,
  isJob,
  locksOf,
  type Node,
  nameOf,
  type OldCopy,
  TASK_LEASE_MS,
  type Task,
  type Timestamp,
  type VolumeOperation,
  type VolumeRecord,
  volumeLock,
} from '../model/index.ts';
import type { View } from '../store/index.ts';
import { acceptedRemedies } from './accepted-remedies.ts';
import { describeProgress, type ExpectedFailover, expectedFailovers } from './failover-progress.ts';
import type { ProtectionSource } from './protection-source.ts';
import { locksAtStart } from './remedies.ts';

type Finding = ClusterStatus['Warnings'][number];

/** A job that a restore has undone is reported for as long as one that a failover has. */
const UNDONE_JOB_MS = 24 * 3_600_000;

interface Advice {
  readonly advice: string;
  readonly Remedies: Remedy[];
}

/**
 * Describes the groups that are down because their standby has not taken over, the jobs that a failover may have undone, and the failovers
 * of the last day. Only the latter have no key.
 */
export function failoverFindings(source: ProtectionSource): Finding[] {
  const { view, permissions } = source;
  const expected = expectedFailovers(source);
  const primaries = new Set([...view.list('volumeRecord')].flatMap(({ NodeID, Standby }) => (Standby ? NodeID : [])));
  const groups = [...primaries].flatMap((nodeId) => failoverGroupsOn(view, nodeId));
  const visibleGroups = groups.filter(({ services, records }) => {
    const stacks = services.length > 0 ? services.map(stackOf) : records.map(({ Stack }) => Stack);
    return stacks.every((stack) => permissions?.views(stack) ?? true);
  });
  const isVisible = ({ Stack }: Finding) => permissions?.views(Stack) ?? true;
  const past = pastFailovers(view).filter(isVisible);
  return [
    ...visibleGroups.flatMap((group) => describeGroup(source, group, expected) ?? []),
    ...undoneJobs(view).filter(isVisible),
    ...past.map(({ Key: _key, At: _at, ...note }) => note),
  ];
}

/** Lists the failovers that have given a copy the next generation, for as long as their operations are kept. */
export function pastFailovers(
  view: View,
): Array<ClusterProblem & { readonly At: Timestamp; readonly Remedies: Remedy[] }> {
  return listOperations(view).flatMap((operation) => {
    const { Source, Target, Stack } = operation.Spec;
    const { PromotedAt, CopiedAt, OldCopies = [] } = operation.Status;
    if (Source.Kind !== 'standby' || PromotedAt === undefined || CopiedAt === undefined) return [];
    // A node that is cut off accepts writes until its leases end.
    const lastWriteAt = Math.min(PromotedAt, (Source.DownSince ?? PromotedAt) + TASK_LEASE_MS);
    const move = `${Stack ?? parseReplica(Source.Replica).Service} has failed over from ${Source.Hostname} to ${Target.Hostname}.`;
    const loss = `Up to ${formatCopyAge(Math.max(0, lastWriteAt - CopiedAt))} of its last writes are missing.`;
    const { advice, Remedies } = adviseOnLostWrites(
      view,
      view.get('node', Source.NodeID),
      OldCopies,
      openingOf(view, operation, PromotedAt),
    );
    const Message = `${move} ${loss} ${advice}`.trimEnd();
    const At = timeOfDay(view, PromotedAt);
    return { Key: `failover/${operation.ID}`, Message, Remedies, ...(Stack && { Stack }), At };
  });
}

/** Returns the remedy that opens the missing writes in a clone. A database is the likeliest place for the writes that a user misses. */
function openingOf(view: View, { Spec }: VolumeOperation, promotedAt: Instant): Remedy | undefined {
  const moved = Spec.MovedSlots.flatMap(({ ServiceID }) => view.get('service', ServiceID) ?? []);
  const servers = moved.filter((service) => !isJob(service.Spec) && stackOf(service) !== undefined);
  const service = servers.find((each) => databaseMountOf(each.Spec) !== undefined) ?? servers[0];
  if (service === undefined) return undefined;
  // A time without its fraction of a second is still before the failover.
  const At = timeOfDay(view, promotedAt).replace(/\.\d+/, '');
  return { Kind: 'open-lost-writes', Service: nameOf('service', service), At };
}

/** Says where the writes are that a failover has lost. The advice is empty if they are gone. */
function adviseOnLostWrites(
  view: View,
  former: Node | undefined,
  copies: readonly OldCopy[],
  opening: Remedy | undefined,
): Advice {
  if (former === undefined || copies.length === 0) return { advice: '', Remedies: [] };
  const host = nameOf('node', former);
  const withCommands = (text: string, Remedies: Remedy[]) => ({
    advice: `${text}, run: ${Remedies.map(commandOf).join(' && ')}`,
    Remedies,
  });
  // Only the former node itself turns its volumes into snapshots, and it never returns from these states.
  const rejoined = findRejoinedNode(view, former);
  if (rejoined !== undefined) {
    const exports = copies.map(({ Name }): Remedy => ({ Kind: 'export-copy', Volume: Name, Node: rejoined.ID }));
    return withCommands(`If ${host} has kept its disk, it has them. To look at them`, exports);
  }
  if (former.Internal.HasLeft)
    return { advice: `They are on the disk of ${host}, which has left the cluster.`, Remedies: [] };
  // The node sets its volume aside only while the record exists.
  const records = copies.flatMap(({ Name }) => [...view.find('volumeRecord', 'volume', Name)].slice(0, 1));
  if (records.length === 0) return { advice: '', Remedies: [] };
  const isBack = former.Status.State === 'ready';
  const keeping = isBack
    ? `For seven days, ${host} keeps them.`
    : `When ${host} is back, it keeps them for seven days.`;
  if (opening !== undefined)
    return withCommands(`${keeping} To open them in a copy${isBack ? '' : ' then'}`, [opening]);
  if (!isBack) return { advice: keeping, Remedies: [] };
  const lists = records.map((record) => remedyOfVolume('list-snapshots', record));
  return withCommands(`For seven days, ${host} keeps them in the snapshots marked "left behind". To find those`, lists);
}

/** Says how to get back the data of a lost primary. */
function describeRepair(view: View, primary: Node): string {
  const host = nameOf('node', primary);
  if (outageOf(primary)?.cause === 'pool') return `repair the disk of ${host}`;
  if (primary.Internal.HasLeft) return `join ${host} again`;
  return locksAtStart(view, primary)
    ? `bring ${host} back and run ${quoteCommand({ Kind: 'unlock-manager' })} there`
    : `bring ${host} back`;
}

/**
 * Lists the jobs that completed after the data to which a failover or a restore has gone back, and have not run since. A
 * release may now run on data that lacks its migration. Only the user knows whether a job is safe to repeat.
 *
 * @param since A time of day in milliseconds since the epoch. Earlier failovers and restores are left out.
 */
export function undoneJobs(view: View, since = Number.NEGATIVE_INFINITY): Finding[] {
  const toTimeOfDay = (time: Instant) => time + clockOffsetMs(view);
  const problems = new Map<string, Finding>();
  const report = (event: string, name: string, Stack: string | undefined) => {
    const restart: Remedy = { Kind: 'restart', Service: name };
    const Message = `${event} the job ${name} finished; if it migrates that data, repeat it: ${commandOf(restart)}`;
    problems.set(name, { Key: `failover/job/${name}`, Message, Remedies: [restart], ...(Stack && { Stack }) });
  };
  const restoredSince = Math.max(since, toTimeOfDay(view.storeTime) - UNDONE_JOB_MS);
  for (const record of view.list('volumeRecord')) {
    const isForeign = discardingBranches(record).at(-1)?.From === undefined;
    const event = isForeign
      ? `volume ${record.Name} has received data from elsewhere since`
      : 'a restore has gone back to data from before';
    for (const name of jobsUndoneIn(view, record, restoredSince)) report(event, name, record.Stack);
  }
  for (const { Spec, Status } of listOperations(view)) {
    const { Stack, MovedSlots } = Spec;
    const { CopiedAt, PromotedAt } = Status;
    if (CopiedAt === undefined || PromotedAt === undefined || toTimeOfDay(PromotedAt) < since) continue;
    const writers = MovedSlots.flatMap(({ ServiceID }) => view.get('service', ServiceID) ?? []);
    const users = writers.filter((service) => stackOf(service) === Stack);
    const repeated = jobsToRepeat(view, users, toTimeOfDay(PromotedAt));
    const undone = jobsToRepeat(view, users, toTimeOfDay(CopiedAt)).filter((name) => !repeated.includes(name));
    for (const name of undone) report('a failover has gone back to data from before', name, Stack);
  }
  return [...problems.values()];
}

function describeGroup(
  source: ProtectionSource,
  failoverGroup: FailoverGroup,
  expected: readonly ExpectedFailover[],
): Finding | undefined {
  const { view, now } = source;
  const [record] = failoverGroup.records;
  if (record === undefined) return undefined;
  // The warning about the volume says how to choose between its copies.
  const hasDiverged = failoverGroup.records.some(({ Problem }) => Problem === 'diverged');
  if (hasDiverged && view.get('node', record.NodeID)?.Status.State === 'ready') return undefined;
  if (failoverGroup.records.some((each) => mayBeRemovedWithStack(view, each))) return undefined;
  const group = findStandbyGroup(view, record);
  const writer = group && mainWriterOf(group);
  if (group === undefined || writer === undefined) return describeUnsyncedGroup(source, failoverGroup, record);

  const claims = group.records.flatMap(({ Claims }) => Claims);
  const writers = group.services.filter(({ ID }) => claims.some(({ ServiceID }) => ServiceID === ID));
  const Stack = stackOf(writer.service);
  const names = formatList(writers.map((each) => nameOf('service', each)).sort());
  const primary = view.get('node', group.nodeId);
  const host = primary === undefined ? record.Hostname : nameOf('node', primary);
  const subject = { Key: `failover/${record.ID}`, ...(Stack && { Stack }) };
  if (!isPrimaryLost(view, group)) {
    const isDrained = primary?.Spec.Availability === 'drain';
    const mustMove = isDrained || poolHealthOf(primary) === 'failing';
    const rejection = mustMove ? (findDepartureObstacle(view, group) ?? lastMoveError(view, record)) : undefined;
    if (rejection === undefined) return undefined;
    const origin = isDrained ? `the drained node ${host}` : `the failing disk of ${host}`;
    return { ...subject, Message: `${names} cannot move from ${origin} to the standby: ${rejection}` };
  }

  const failover = expected.find(
    ({ services, progress }) => progress.NodeID === group.nodeId && services.includes(writer.service),
  );
  if (failover !== undefined)
    return {
      ...subject,
      Message: `a failover from ${host} is in progress: ${describeProgress(failover.progress)}`,
      Remedies: [],
    };
  const state = describeOutage(view, group, now);
  if (state === undefined) return undefined;
  if (state.kind === 'waiting')
    return { ...subject, Message: `the failover of ${names} from ${host} is waiting: ${state.reason}` };
  const { advice, Remedies } = adviseOnRefusal(source, group, record);
  const Message = `${names} did not fail over from ${host}: ${state.reason}; ${advice}`;
  return { ...subject, Message, ...(Remedies.length > 0 && { Remedies }) };
}

/** Returns why the last move of a volume from its node has failed. Only the node knows some obstacles, such as a standalone container. */
function lastMoveError(view: View, { Name, NodeID }: VolumeRecord): string | undefined {
  const last = listOperations(view)
    .filter((operation) => locksOf(operation).includes(volumeLock(NodeID, Name)))
    .sort((a, b) => a.Version.Index - b.Version.Index)
    .at(-1);
  const isDeparture = last?.Spec.Source.Kind === 'node' && last.Spec.Source.NodeID === NodeID;
  return isDeparture && last.Status.Phase === 'failed' ? last.Status.Error : undefined;
}

/** Lists the ways to continue after a refused failover, beginning with the one that loses the least. */
function adviseOnRefusal(source: ProtectionSource, group: StandbyGroup, record: VolumeRecord): Advice {
  const { view } = source;
  const holderId = copyHolderOf(record) ?? record.Standby?.NodeID;
  const holder = holderId && view.get('node', holderId);
  const toFormerPrimary = describeReturn(view, group);
  let fallback: Advice = { advice: 'restore a backup', Remedies: [] };
  if (toFormerPrimary !== undefined) fallback = { advice: toFormerPrimary.advice, Remedies: [toFormerPrimary.reset] };
  else if (holder !== undefined)
    fallback = lacksUsableCopy(source, group, holder)
      ? adviseOnRestore(view, group)
      : adviseOnPromotion(view, group, holder);

  const rejoined = describeRejoinedData(view, group.records);
  if (rejoined !== undefined) {
    const Remedies: Remedy[] = [rejoined.reset, ...fallback.Remedies];
    return { advice: `${rejoined.advice}; otherwise, ${fallback.advice}`, Remedies };
  }
  // Neither a removed node nor one that runs without the data can bring it back.
  const primary = view.get('node', group.nodeId);
  const canReturn = primary !== undefined && (primary.Status.State !== 'ready' || outageOf(primary) !== undefined);
  const lead = canReturn ? `to lose nothing, ${describeRepair(view, primary)}, or else` : 'to continue,';
  return { ...fallback, advice: `${lead} ${fallback.advice}` };
}

/**
 * Reports whether a standby has said that it has no copy to promote. The store cannot tell: the first sync may have
 * arrived or not, and a state that was restored can list a copy that has gone to the trash since.
 */
function lacksUsableCopy({ responses }: ProtectionSource, { records }: FailoverGroup, holder: Node): boolean {
  const response = responses.get(holder.ID);
  // A node is asked only about the volumes of which it is the current standby.
  const wasAsked = records.every(({ Standby }) => Standby?.NodeID === holder.ID);
  if (!wasAsked || response?.kind !== 'inventory') return false;
  return 'refusal' in findPromotableCopy(records, response.inventory, nameOf('node', holder));
}

function adviseOnRestore(view: View, { records }: FailoverGroup): Advice {
  const listings = records.map((record) => remedyOfVolume('list-snapshots', record));
  const resets = acceptedRemedies(
    view,
    records.map((record) => remedyOfVolume('reset-volume', record)),
  );
  const commands = (remedies: Remedy[]) => remedies.map(commandOf).join(' && ');
  const restore = `restore a backup or a snapshot; to list them, run: ${commands(listings)}`;
  const reset = resets.length === 0 ? '' : `; to give the data up instead, run: ${commands(resets)}`;
  return { advice: restore + reset, Remedies: [...listings, ...resets] };
}

function adviseOnPromotion(view: View, group: FailoverGroup, holder: Node): Advice {
  const remedy: Remedy = { Kind: 'switch-to-standby', Replica: nameOfGroup(group), Node: nameOf('node', holder) };
  const Remedies = acceptedRemedies(view, [remedy]);
  const advice = Remedies.length > 0 ? `run: ${commandOf(remedy)}` : `wait until ${remedy.Node} can take over`;
  return { advice, Remedies };
}

/** Names the copy of lost volumes whose service or label was removed. Only a user promotes that copy. */
function describeUnsyncedGroup(
  source: ProtectionSource,
  group: FailoverGroup,
  record: VolumeRecord,
): Finding | undefined {
  const { view } = source;
  const holder = view.get('node', copyHolderOf(record) ?? '');
  const isBeingPromoted = findLockHolder(view, [volumeLock(record.NodeID, record.Name)]) !== undefined;
  if (holder === undefined || isBeingPromoted || !isPrimaryLost(view, group)) return undefined;

  const { ID, Stack } = record;
  const volumes = describeVolumes(group.records.map(({ Name }) => Name));
  const host = hostnameOfData(view, record);
  const primary = view.get('node', record.NodeID);
  const isDown = primary?.Status.State === 'down';
  const lead = isDown ? `to lose nothing, ${describeRepair(view, primary)}, or else` : 'to continue,';
  const isUsed = group.records.some((each) => servicesOfRecord(view, each).length > 0);
  const usage = isUsed ? '' : ', which no service uses,';
  const isLacking = lacksUsableCopy(source, group, holder);
  const copy = `the standby ${nameOf('node', holder)} has ${isLacking ? 'no usable' : 'a'} copy`;
  const { advice, Remedies } = isLacking ? adviseOnRestore(view, group) : adviseOnPromotion(view, group, holder);
  const Message = `the data of ${volumes} on ${host}${usage} is not available, and ${copy}; ${lead} ${advice}`;
  return { Key: `failover/${ID}`, Message, Remedies, ...(Stack && { Stack }) };
}

/** Says why a group whose primary is lost does not run on its standby. An operation in progress has its own line in the status. */
export function describeOutage(
  view: View,
  group: StandbyGroup,
  now: Instant,
): { readonly kind: 'waiting' | 'refused'; readonly reason: string } | undefined {
  const primary = view.get('node', group.nodeId);
  if (primary === undefined) return { kind: 'refused', reason: 'that node was removed' };
  const outage = outageOf(primary);
  if (outage === undefined) return { kind: 'refused', reason: 'that node runs, but it lacks the data' };

  const decision = group.records[0]?.Standby?.Failover;
  const obstacle = findFailoverObstacle(view, group);
  if (decision?.DownSince !== outage.since) {
    if (obstacle !== undefined && isRefusal(obstacle)) return { kind: 'refused', reason: obstacle.reason };
    const remainingMs = (nodeFencedAt(primary) ?? 0) - now;
    if (obstacle === undefined && remainingMs > 0)
      return { kind: 'waiting', reason: `that node has ${formatMs(remainingMs)} left to return` };
    return {
      kind: 'waiting',
      reason:
        obstacle?.reason ?? `another volume operation is in progress; see: ${commandOf({ Kind: 'list-operations' })}`,
    };
  }
  if ('Refusal' in decision) return { kind: 'refused', reason: decision.Refusal };
  const operation = findOperation(view, decision.OperationID);
  if (operation === undefined || hasOperationEnded(operation))
    return { kind: 'refused', reason: operation?.Status.Error ?? 'its attempt has failed' };
  const reason = obstacle?.reason ?? operation.Status.Error;
  return reason === undefined ? undefined : { kind: 'waiting', reason };
}

/** Explains the wait of a task whose data is on a node that is down, or returns `undefined` unless that data has a standby. */
export function describeFailoverWait(
  view: View,
  task: Task,
  now: Instant,
): Pick<Problem, 'Reason' | 'Message' | 'Hint'> | undefined {
  const [record] = view.find('volumeRecord', 'slot', slotKeyOf(task));
  const primary = view.get('node', record?.NodeID ?? '');
  if (record?.Standby === undefined || primary?.Status.State !== 'down') return undefined;
  const group = findStandbyGroup(view, record);
  const standby = group && view.get('node', standbyNodeOf(group) ?? '');
  if (group === undefined || standby === undefined) return undefined;
  const name = nameOf('node', standby);
  const isManual = describeOutage(view, group, now)?.kind === 'refused';
  const Hint = isManual
    ? `Its standby ${name} does not take over by itself. For the reason and the command, see ${quoteCommand({ Kind: 'show-status' })}.`
    : `Its standby ${name} takes over if its copy is current and the machine stays off. See ${quoteCommand({ Kind: 'show-status' })}.`;
  return { Reason: 'node', Message: `node ${nameOf('node', primary)}, which has the data, went down`, Hint };
}
