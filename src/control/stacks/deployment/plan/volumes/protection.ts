/** Applies `x-ruche` to the services of a stack. See "The whole application" in docs/design/standby.md. */

import { compareText, formatList } from '../../../../../base/index.ts';
import {
  archivedMounts,
  canBackUp,
  dataNameOf,
  declinesGroup,
  describeDumpChoice,
  describeProtectionGaps,
  findGroupObstacles,
  findUnprotectedData,
  hasBackupSchedule,
  hasDump,
  hasInheritedDump,
  hasSnapshots,
  hasStandby,
  isJob,
  OFF,
  parseBackupInterval,
  pinnedHostname,
  potentialDataMounts,
  protectionLabels,
  rebuildsVolumes,
  type ServiceSpec,
  type StackProtection,
  type VolumeRecord,
} from '../../../../../model/index.ts';
import type { View } from '../../../../../store/index.ts';
import { describeSeparateGroups, findProtectedGroups, findProtectedSpecs } from '../../../../placement/groups/index.ts';
import { StagedView } from '../../../../runtime/staged-view.ts';
import { type Finding, finding, refusal, warning } from '../../../../runtime/write-context.ts';
import { putIfUnchanged } from '../../../../runtime/writes.ts';
import { hostnameOfData, isOnClaimingNode } from '../../../../volumes/records/index.ts';
import type { ServiceChange } from '../../revisions/compare.ts';
import { nameOfSpec, servicesOfStack } from '../../revisions/lookup.ts';
import { constraintsOf, GroupBuilder } from '../placement/group-builder.ts';
import type { Need } from '../placement/single-host-needs.ts';
import type { DataMove, ProposedRevision } from '../proposed-revision.ts';
import { type AcceptedRequest, keepsService } from '../request/accept-request.ts';

const specsOf = ({ content }: ProposedRevision) => content.Services.map(({ Spec }) => Spec);
const isSet = (value: string | undefined): value is string => Boolean(value) && value !== OFF;
const isContinuous = (protection?: StackProtection) => parseBackupInterval(protection?.Backup) !== undefined;
/** A continuous backup implies snapshots. */
const snapshotsOf = (protection?: StackProtection) =>
  protection?.Snapshots || (isContinuous(protection) ? '24h' : undefined);
const requiresGroup = (protection?: StackProtection) => isSet(protection?.Standby) || isSet(snapshotsOf(protection));

/** Gives each service with data the labels that `x-ruche` stands for. A service's own label wins. */
export function withProtectionLabels(
  proposed: ProposedRevision,
  protection: StackProtection | undefined,
  request: AcceptedRequest,
): ProposedRevision {
  if (protection === undefined) return proposed;
  // A partial deployment must give its services the same labels as a complete one.
  const selected = new Set(specsOf(proposed).map(nameOfSpec));
  const live = [...servicesOfStack(proposed.view, proposed.stack)];
  const others = live.flatMap(([name, { Spec }]) => (!selected.has(name) && keepsService(request, name) ? Spec : []));
  const obstacles = findGroupObstacles([...specsOf(proposed), ...others]);
  const savedNames = volumesSavedByServices([...specsOf(proposed), ...others]);
  const Services = proposed.content.Services.map((service) => {
    const { Spec } = service;
    // The backup of a job would repeat that of another service.
    const isCovered =
      isJob(Spec) && !hasDump(Spec) && potentialDataMounts(Spec).every((mount) => savedNames.has(dataNameOf(mount)));
    const isMember = potentialDataMounts(Spec).length > 0 && !obstacles.has(Spec) && !declinesGroup(Spec);
    const isBackedUp =
      canBackUp(Spec) && !isCovered && isSet(Spec.Labels?.[protectionLabels.backup] ?? protection.Backup);
    const hasNoSnapshots =
      potentialDataMounts(Spec).length === 0 ||
      obstacles.has(Spec) ||
      Spec.Labels?.[protectionLabels.snapshots] === OFF;
    const schedule = isContinuous(protection) && hasNoSnapshots ? '@daily' : protection.Backup;
    const values = [
      ['ruche.backup.drill', isBackedUp ? protection.Drill : undefined],
      [protectionLabels.standby, isMember ? protection.Standby : undefined],
      [protectionLabels.snapshots, isMember ? snapshotsOf(protection) : undefined],
      [protectionLabels.backup, canBackUp(Spec) && !isCovered ? schedule : undefined],
    ];
    const added = Object.fromEntries(values.filter(([, value]) => isSet(value)));
    return { ...service, Spec: { ...Spec, Labels: { ...added, ...Spec.Labels } } };
  });
  return { ...proposed, content: { ...proposed.content, Services } };
}

/** Returns the names of the volumes whose files the backups of `x-ruche` save through a service that is not a job. */
function volumesSavedByServices(specs: readonly ServiceSpec[]): Set<string> {
  const saving = specs.filter(
    (spec) => !isJob(spec) && !hasDump(spec) && spec.Labels?.[protectionLabels.backup] !== OFF,
  );
  return new Set(saving.flatMap(potentialDataMounts).map(dataNameOf));
}

/** Lists the groups whose members keep their protection, but no longer share it, as when one of them gets a constraint. */
export function describeSplitGroups(changes: readonly ServiceChange[]): string[] {
  const before = findProtectedGroups(changes.flatMap(({ live }) => live?.Spec ?? []));
  const after = findProtectedGroups(changes.flatMap(({ desired }) => desired?.Spec ?? []));
  return before.flatMap((members) => {
    const parts = after.filter((group) => group.some((name) => members.includes(name)));
    if (parts.length < 2) return [];
    return `the data of ${formatList(members)} will no longer be protected as of one instant, so they may disagree after a failover or a restore`;
  });
}

/** Returns the need of the protected services for one node, without which their snapshots would not show one instant. */
export function protectionNeeds(proposed: ProposedRevision, protection: StackProtection | undefined): Need[] {
  if (!requiresGroup(protection)) return [];
  const specs = findProtectedSpecs(specsOf(proposed));
  return specs.length < 2 ? [] : [{ kind: 'data', specs, reason: 'x-ruche protects their data as of one instant' }];
}

/**
 * Lists the moves that bring the protected data together. They are the first steps of the deployment, so the rest of the
 * plan sees the data where it will be after them.
 */
export function withDataMoves(
  proposed: ProposedRevision,
  protection: StackProtection | undefined,
  sizes: Sizes = new Map(),
): ProposedRevision {
  if (protection === undefined) return proposed;
  const [need] = protectionNeeds(proposed, protection);
  const moves = need === undefined ? [] : planMoves(proposed, need.specs, sizes);
  if (moves.length === 0) return { ...proposed, dataMoves: [] };
  const view = new StagedView(proposed.view);
  for (const { records, target } of moves)
    for (const record of records) view.add(putIfUnchanged('volumeRecord', { ...record, ...target, IsPooled: true }));
  return { ...proposed, view, viewBeforeMoves: proposed.view, dataMoves: moves.map(({ move }) => move) };
}

export function dataMoveQuestions({ dataMoves = [] }: ProposedRevision): Finding[] {
  return dataMoves.map(({ Service, From, To }) => {
    const message = `${Service} first moves from ${From} to ${To} with its volumes, because x-ruche protects the data as of one instant; it stops briefly, and loses no write`;
    return finding('question', 'data-moved', Service, message);
  });
}

type Sizes = ReadonlyMap<string, number>;

/** Less data than this moves within seconds, so its size does not matter. */
const SMALL_DATA_BYTES = 16 * 2 ** 20;

interface PlannedMove {
  readonly move: DataMove;
  readonly records: readonly VolumeRecord[];
  readonly target: Pick<VolumeRecord, 'NodeID' | 'Hostname'>;
}

function planMoves(proposed: ProposedRevision, members: readonly ServiceSpec[], sizes: Sizes): PlannedMove[] {
  const groups = new GroupBuilder(proposed.view, proposed.stack, specsOf(proposed), members);
  const unblocked = members.filter((spec) => groups.obstacleOf(spec) === undefined);
  // Services with different constraints would not form one group after the move either.
  const [movable = []] = [...Map.groupBy(unblocked, constraintsOf).values()].sort((a, b) => b.length - a.length);
  const placed = [...new Set(movable.map((spec) => groups.of(spec)))].flatMap((group) => {
    const [host] = groups.dataHostsOf(group);
    return host === undefined ? [] : { group, host };
  });
  // The data stays where a label has asked for it, or where it already has a standby. Otherwise, little data should move,
  // and few services should stop.
  const countOn = (host: string, isCounted: (spec: ServiceSpec) => boolean) =>
    placed.flatMap((each) => (each.host === host ? each.group : [])).filter(isCounted).length;
  const recordsOf = (group: readonly ServiceSpec[]) => [...new Set(group.flatMap((spec) => groups.recordsOf(spec)))];
  // The measure is coarse, so that the plan stays the same while the data grows a little.
  const magnitudeOn = (host: string) => {
    const records = recordsOf(placed.flatMap((each) => (each.host === host ? each.group : [])));
    const bytes = records.reduce((sum, { ID }) => sum + (sizes.get(ID) ?? 0), 0);
    return Math.floor(2 * Math.log2(Math.max(bytes, SMALL_DATA_BYTES)));
  };
  const claimingHosts = findClaimingHosts(
    proposed.view,
    movable.flatMap((spec) => groups.recordsOf(spec)),
  );
  const criteria = [
    (host: string) => countOn(host, (spec) => pinnedHostname(spec) !== undefined),
    (host: string) => Number(!claimingHosts.has(host)),
    (host: string) => countOn(host, (spec) => hasStandby(groups.liveSpec(spec) ?? {})),
    magnitudeOn,
    (host: string) => countOn(host, () => true),
  ];
  const compareHosts = (a: string, b: string) =>
    criteria.map((rank) => rank(b) - rank(a)).find((order) => order !== 0) ?? compareText(a, b);
  const [To] = placed.map(({ host }) => host).sort(compareHosts);

  const [resident] = placed.flatMap(({ group, host }) => (host === To ? recordsOf(group) : []));

  return placed.flatMap(({ group, host: From }) => {
    // A move takes along all services that share the volumes, so one writer stands for its group.
    const writer = group.find((spec) => potentialDataMounts(groups.liveSpec(spec) ?? {}).length > 0);
    // The move precedes the deployment, so it obeys the old constraints. The next deployment can then move the data.
    const hasNewConstraints = group.some(
      (spec) => constraintsOf(groups.liveSpec(spec) ?? spec) !== constraintsOf(spec),
    );
    if (To === undefined || resident === undefined || From === To || writer === undefined || hasNewConstraints)
      return [];
    const move = { Service: nameOfSpec(writer), From, To };
    return { move, records: recordsOf(group), target: { NodeID: resident.NodeID, Hostname: To } };
  });
}

/**
 * Returns the hostnames of the workers from which a volume was adopted while there was other data already. A worker could
 * otherwise attract that data, by creating volumes under the names that the next release will use.
 */
function findClaimingHosts(view: View, records: readonly VolumeRecord[]): Set<string> {
  const createdAt = ({ CreatedAt }: VolumeRecord) => Date.parse(CreatedAt);
  const isLatecomer = (record: VolumeRecord) =>
    records.some((other) => other.NodeID !== record.NodeID && createdAt(other) <= createdAt(record));
  const claimed = records.filter((record) => isOnClaimingNode(record) && isLatecomer(record));
  return new Set(claimed.map((record) => hostnameOfData(view, record)));
}

/**
 * Refuses data that `x-ruche` or a label cannot protect, and names the other services that lack the protection of the rest. It must
 * run after all steps that add such labels.
 */
export function protectionFindings(proposed: ProposedRevision, protection: StackProtection | undefined): Finding[] {
  const specs = specsOf(proposed);
  const gaps = describeProtectionGaps(specs).map(({ service, message }) => warning('half-protected', service, message));
  const live = [...servicesOfStack(proposed.view, proposed.stack).values()].map(({ Spec }) => Spec);
  const hasBoth = (all: readonly ServiceSpec[]) => all.some(hasStandby) && all.some(rebuildsVolumes);
  const selfReplicating = hasBoth(specs) && !hasBoth(live) ? specs.filter(rebuildsVolumes) : [];
  const notes = selfReplicating.map(({ Name = '' }) =>
    finding(
      'note',
      'data',
      Name,
      `${Name}: replicates itself, so after a failover its data can be newer than that of the other services`,
    ),
  );
  // If `x-ruche` requires one group, the placement step has already reported why there are several.
  const separation = requiresGroup(protection) ? undefined : describeSeparateGroups(findProtectedGroups(specs));
  const separate = separation === undefined ? [] : [warning('half-protected', proposed.stack, separation)];
  const refusals = [
    ...refuseUnprotectedData(proposed, protection),
    ...refuseImpossibleSnapshots(proposed),
    ...refuseSeparateBackups(proposed, protection),
    ...refuseIdleDrill(proposed, protection),
  ];
  return [...refusals, ...gaps, ...separate, ...notes, ...dailyBackupNotes(specs, protection)];
}

/** Names the services that cannot have the continuous backup of their stack. */
function dailyBackupNotes(specs: readonly ServiceSpec[], protection: StackProtection | undefined): Finding[] {
  const others = isContinuous(protection) ? specs.filter((spec) => hasBackupSchedule(spec) && !hasSnapshots(spec)) : [];
  return others.map(({ Name = '' }) =>
    finding('note', 'data', Name, `${Name}: has no snapshots, so its backups are not continuous`),
  );
}

function refuseUnprotectedData(proposed: ProposedRevision, protection: StackProtection | undefined): Finding[] {
  const values = { standby: protection?.Standby, snapshots: snapshotsOf(protection), backup: protection?.Backup };
  const keys = (['standby', 'snapshots', 'backup'] as const).filter((key) => isSet(values[key]));
  const snapshotsKey = protection?.Snapshots ? 'snapshots' : `backup: ${protection?.Backup}`;
  return findUnprotectedData(specsOf(proposed), keys, snapshotsKey)
    .filter(({ spec }) => !proposed.kept?.has(nameOfSpec(spec)))
    .map(({ spec, reason, line }) => refusal('half-protected', nameOfSpec(spec), reason, line));
}

/** Refuses a service from before version 0.7 whose backups lack its files, until its file says whether they should. */
export function dumpChoiceRefusals(proposed: ProposedRevision): Finding[] {
  const { view, stack, kept } = proposed;
  const liveServices = servicesOfStack(view, stack);
  const { reason, line } = describeDumpChoice();
  const refusals = specsOf(proposed).flatMap((Spec) => {
    const name = nameOfSpec(Spec);
    const live = liveServices.get(name);
    const isUndecided = live !== undefined && !kept?.has(name) && hasInheritedDump(view, { ...live, Spec });
    return isUndecided ? refusal('half-protected', name, reason, line) : [];
  });
  return refusals;
}

function hasNoSnapshotSupport(view: View): boolean {
  const nodes = [...view.list('node')];
  return nodes.length > 0 && nodes.every(({ Description }) => Description?.Internal?.PoolUnsupported);
}

/** Such a deployment would first stop services to move their data together, and then fail. */
function refuseImpossibleSnapshots(proposed: ProposedRevision): Finding[] {
  const { view, stack, kept } = proposed;
  const needing = specsOf(proposed).filter((spec) => hasSnapshots(spec) && !kept?.has(nameOfSpec(spec)));
  if (needing.length === 0 || !hasNoSnapshotSupport(view)) return [];
  const names = formatList(needing.map(nameOfSpec).sort());
  const reason = `${names} cannot have snapshots or a standby, because no node has both btrfs and the embedded engine`;
  const advice = 'remove those settings, and use "snapshots: off" and a schedule in "backup" under x-ruche';
  return [finding('refusal', 'half-protected', stack, `${stack}: ${reason}; ${advice}`)];
}

/** Without snapshots, the backups of several services show different instants. */
function refuseSeparateBackups(proposed: ProposedRevision, protection: StackProtection | undefined): Finding[] {
  // The explicit value `off` accepts this.
  if (!isSet(protection?.Backup) || protection.Snapshots === OFF || requiresGroup(protection)) return [];
  const specs = specsOf(proposed);
  const saved = specs.filter((spec) => hasBackupSchedule(spec) && !declinesGroup(spec));
  const obstacles = findGroupObstacles(specs);
  // A database that has only its dump now would have its files saved too, at the common instant.
  const withSnapshots = (spec: ServiceSpec) => ({
    ...spec,
    Labels: { ...spec.Labels, [protectionLabels.snapshots]: '24h' },
  });
  const members = saved.filter((spec) => !obstacles.has(spec) && archivedMounts(withSnapshots(spec)).length > 0);
  const dataSets = new Set(members.map((spec) => potentialDataMounts(spec).map(dataNameOf).sort().join()));
  if (dataSets.size < 2 || members.every(hasSnapshots)) return [];
  const names = formatList(members.map(nameOfSpec).sort());
  const advice = hasNoSnapshotSupport(proposed.view)
    ? 'one instant needs snapshots, which no node supports'
    : 'for one instant, add "snapshots: 24h" under x-ruche';
  const reason = `the backups of ${names} would show different instants, so they may disagree after a restore; ${advice}`;
  return [refusal('half-protected', proposed.stack, reason, '"snapshots: off" under x-ruche')];
}

function refuseIdleDrill(proposed: ProposedRevision, protection: StackProtection | undefined): Finding[] {
  const specs = specsOf(proposed);
  const isRequested = isSet(protection?.Drill) || specs.some(({ Labels }) => isSet(Labels?.['ruche.backup.drill']));
  if (!isRequested || specs.some(hasBackupSchedule)) return [];
  const reason = 'a drill needs backups, and no service of the stack has a schedule for them';
  return [refusal('half-protected', proposed.stack, reason, '"backup: \'@daily\'" under x-ruche')];
}
