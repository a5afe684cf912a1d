/** The state of each standby, as the status, the volume list, predictions, deployments and metrics show it. See docs/design/standby.md. */
import { compareText, formatList, type Instant } from '../base/index.ts';
import { type ClusterStatus, formatCopyAge, type StandbyStatus, type StandbySummary } from '../contract/index.ts';
import {
  currentStandbyObstacle,
  type FailoverObstacle,
  findFailoverObstacle,
  findStandbyGroup,
  hostnameOfData,
  isPrimaryLost,
  mainWriterOf,
  outageOf,
  poolHealthOf,
  type StandbyGroup,
  stackOf,
  standbyNodeOf,
  standbyReport,
  timeOfDay,
} from '../control/index.ts';
import { hasStandby, type Node, nameOf, type VolumeRecord } from '../model/index.ts';
import type { View } from '../store/index.ts';
import { describeOutage } from './failovers.ts';
import type { ProtectionSource } from './protection-source.ts';

/** Replaces a message that may name a service or a volume that the caller may not see. */
export const HIDDEN_REASON = 'the reason may concern another stack; ask an administrator';

export interface AssessedStandby {
  readonly group: StandbyGroup;
  /** The records of the group that the caller may see. */
  readonly records: readonly VolumeRecord[];
  readonly summary: StandbySummary;
  /** The kind of the summary's `FailoverObstacle`. */
  readonly obstacleKind: FailoverObstacle['kind'] | undefined;
}

/** Describes the standby of each group with the label, including those that have no node for it yet. It scans the volume records. */
export function assessStandbys(source: ProtectionSource): AssessedStandby[] {
  const { view, permissions } = source;
  const isVisible = (stack: string | undefined) => permissions?.views(stack) ?? true;
  const standbys = listGroups(view).flatMap((group) => {
    const records = group.records.filter(({ Stack }) => isVisible(Stack));
    const [first] = records;
    if (first === undefined) return [];
    const services = group.services.filter((service) => isVisible(stackOf(service)));
    const writerIds = new Set(records.flatMap(({ Claims }) => Claims.map(({ ServiceID }) => ServiceID)));
    const writers = services.filter(({ ID }) => writerIds.has(ID));
    const isWhollyVisible = records.length === group.records.length && services.length === group.services.length;
    const { status, obstacle } = assessStandby(source, group);
    const summary: StandbySummary = {
      Services: writers.map((service) => nameOf('service', service)).sort(),
      ...(first.Stack && { Stack: first.Stack }),
      Hostname: hostnameOfData(view, first),
      Standby: isWhollyVisible ? status : withoutNames(status),
    };
    return { group, records, summary, obstacleKind: obstacle?.kind };
  });
  return standbys.sort((a, b) => compareText(a.summary.Services.join(), b.summary.Services.join()));
}

/** Returns the standby of each volume that has one, by the ID of its record. */
export function standbysByRecord(source: ProtectionSource): Map<string, StandbyStatus> {
  return new Map(
    assessStandbys(source).flatMap(({ records, summary }) => records.map(({ ID }) => [ID, summary.Standby])),
  );
}

/**
 * Returns a problem for each standby that is missing, lagging or failing, or that would not take over by itself. The
 * latter is only a note if a user has chosen that, or if the cause is about to go away.
 */
export function standbyWarnings(view: View, standbys: readonly AssessedStandby[]): ClusterStatus['Warnings'] {
  return standbys.flatMap(({ group, summary, obstacleKind }): ClusterStatus['Warnings'] => {
    // `failoverFindings` reports the outage.
    if (isPrimaryLost(view, group)) return [];
    const { Services, Stack, Hostname, Standby } = summary;
    const names = formatList(Services);
    const Key = `standby/${group.records[0]?.ID}`;
    const owner = Stack === undefined ? {} : { Stack };
    if (Standby.Problem !== undefined)
      return [{ Key, Message: `there is no working standby for ${names}: ${Standby.Problem}`, ...owner }];
    if (Standby.FailoverObstacle === undefined) return [];
    const { UnfitSince } = group.records[0]?.Standby ?? {};
    const outlook =
      UnfitSince === undefined ? '' : ' (after five minutes, another node becomes the standby if one fits)';
    const Message = `${names} would not fail over from ${Hostname}: ${Standby.FailoverObstacle}${outlook}`;
    const isProblem = obstacleKind === 'final' || obstacleKind === 'blocked';
    return [{ ...(isProblem && { Key }), Message, ...owner }];
  });
}

function listGroups(view: View): StandbyGroup[] {
  const groups: StandbyGroup[] = [];
  const grouped = new Set<string>();
  for (const record of view.list('volumeRecord')) {
    const hasLabel = record.Claims.some(({ ServiceID }) => hasStandby(view.get('service', ServiceID)?.Spec ?? {}));
    const group = hasLabel && !grouped.has(record.ID) ? findStandbyGroup(view, record) : undefined;
    if (group === undefined) continue;
    groups.push(group);
    for (const { ID } of group.records) grouped.add(ID);
  }
  return groups;
}

/** A group can span stacks, and its messages can name any of its services and volumes. */
function withoutNames({ Replica: _replica, ...status }: StandbyStatus): StandbyStatus {
  return {
    ...status,
    ...(status.Problem && { Problem: HIDDEN_REASON }),
    ...(status.FailoverObstacle && { FailoverObstacle: HIDDEN_REASON }),
  };
}

/** Describes the standby of one group. It does not authorize. */
export function standbyStatus(source: ProtectionSource, group: StandbyGroup): StandbyStatus {
  return assessStandby(source, group).status;
}

function assessStandby(source: ProtectionSource, group: StandbyGroup) {
  const node = source.view.get('node', standbyNodeOf(group) ?? '');
  const writer = mainWriterOf(group);
  const { defect, isTransient, ...copy } = assessCopy(source, group, node);
  const cause = storedProblem(group, node);
  const Problem = cause ?? (isTransient ? undefined : defect);
  const obstacle = findObstacle(source, group, defect && (cause ?? defect));
  const status: StandbyStatus = {
    ...copy,
    ...(node && { NodeID: node.ID, Hostname: nameOf('node', node) }),
    ...(writer && { Replica: `${nameOf('service', writer.service)}.${writer.slot}` }),
    IntervalMs: group.intervalMs,
    ...(Problem && { Problem }),
    ...(obstacle && { FailoverObstacle: obstacle.reason }),
  };
  return { status, obstacle };
}

/**
 * Returns why a group would not fail over. The leader's own rules decide that, unless it has already refused, or the
 * standby has no current copy to apply them to.
 */
function findObstacle(
  { view, now, responses }: ProtectionSource,
  group: StandbyGroup,
  copyDefect: string | undefined,
): FailoverObstacle | undefined {
  const outage = isPrimaryLost(view, group) ? describeOutage(view, group, now) : undefined;
  if (outage?.kind === 'refused') return { kind: 'final', reason: outage.reason };
  // A defect that lasts is reported as the standby's `Problem`.
  if (copyDefect !== undefined) return { kind: 'pending', reason: copyDefect };
  const standbyId = standbyNodeOf(group);
  const response = standbyId && responses.get(standbyId);
  const observation = response && response.kind === 'inventory' ? { inventory: response.inventory, now } : undefined;
  return findFailoverObstacle(view, group, observation);
}

interface CopyAssessment extends Pick<StandbyStatus, 'State' | 'CopiedAt' | 'AgeMs'> {
  /** Why the copy is not current. */
  readonly defect?: string;
  /** The defect is normal for a while. If it lasts because something fails, `storedProblem` says so. */
  readonly isTransient?: true;
}

function assessCopy(
  { view, now, responses }: ProtectionSource,
  group: StandbyGroup,
  node: Node | undefined,
): CopyAssessment {
  if (node === undefined)
    return { State: 'missing', defect: 'no node has been chosen as its standby yet', isTransient: true };
  const host = nameOf('node', node);
  if (node.Status.State !== 'ready') return { State: 'unreachable', defect: `its standby ${host} is not ready` };
  const response = responses.get(node.ID);
  if (response === undefined)
    return { State: 'unreachable', defect: `its standby ${host} has not responded yet`, isTransient: true };
  if (response.kind === 'failed')
    return { State: 'unreachable', defect: `the copy on ${host} cannot be checked: ${response.reason}` };

  const report = standbyReport(group, response.inventory, now, lostAt(view, group));
  if (report.state !== 'current' && report.state !== 'behind') {
    if (isPrimaryLost(view, group)) return { State: 'missing', defect: `${host} has no copy of the current data` };
    return { State: 'copying', defect: `the copy on ${host} is not complete yet`, isTransient: true };
  }
  const age = { CopiedAt: timeOfDay(view, report.copy.confirmedAt), AgeMs: Math.ceil(report.ageMs) };
  // A recent copy that cannot be updated is not current, even if its volume happens to be idle.
  const areSyncsFailing = group.records[0]?.Standby?.PassError !== undefined && !isPrimaryLost(view, group);
  if (areSyncsFailing || poolHealthOf(node) === 'dead')
    return { State: 'behind', ...age, defect: `the copy on ${host} cannot be updated` };
  if (report.state === 'current') return { State: 'current', ...age };
  return { State: 'behind', ...age, defect: `the copy on ${host} has a lag of ${formatCopyAge(report.ageMs)}` };
}

/** Returns the store time at which the primary was lost, if it was. Tasks outlive their daemon, so that loss does not count. */
function lostAt(view: View, { nodeId }: StandbyGroup): Instant | undefined {
  const primary = view.get('node', nodeId);
  return primary?.Internal.MarkedDown?.HasLostDaemon ? undefined : outageOf(primary)?.lostAt;
}

/** Returns what the store shows about a standby that does not work. */
function storedProblem(group: StandbyGroup, node: Node | undefined): string | undefined {
  const { PassError, StartError } = group.records[0]?.Standby ?? {};
  const obstacle = currentStandbyObstacle(group);
  // The errors of a node that is down only repeat that.
  if (obstacle !== undefined || node?.Status.State !== 'ready') return obstacle;
  const host = nameOf('node', node);
  if (poolHealthOf(node) !== undefined) return `the volume pool of its standby ${host} has I/O errors`;
  if (PassError !== undefined) return `the copy on ${host} cannot be updated: ${PassError}`;
  return StartError && `its tasks could not start on ${host}: ${StartError}`;
}
