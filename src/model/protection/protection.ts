/** Decides which services of a stack can be protected together, and finds those that lack the protection of the others. */

import { formatList, mergeOverlapping } from '../../base/index.ts';
import { hasDump } from '../database/dump-commands.ts';
import { labelValue } from '../labels/lookup.ts';
import { OFF } from '../labels/rule.ts';
import { isAutoscaled } from '../service/autoscale.ts';
import { desiredReplicas } from '../service/policies.ts';
import type { Mount } from '../spec/container-spec.ts';
import type { ServiceSpec } from '../spec/service-spec.ts';
import {
  dataNameOf,
  hasBackupSchedule,
  hasSnapshots,
  hasStandby,
  localVolumeMounts,
  networkVolumeMounts,
  potentialDataMounts,
  rebuildsVolumes,
  recordedMounts,
  snapshotMounts,
  standbyObstacle,
} from '../volume/local-volumes.ts';
import { isHostPath } from '../wording/index.ts';
import { DUMP_ONLY_LABEL, isPlainVolume, mountsWithoutBackup } from './coverage.ts';

/** The keys of `x-ruche`, with the service label that each of them sets. */
export const protectionLabels = {
  standby: 'ruche.volume.standby',
  snapshots: 'ruche.volume.snapshots',
  backup: 'ruche.backup.schedule',
} as const;

export type ProtectionKey = keyof typeof protectionLabels;

const isTurnedOff = (spec: ServiceSpec, key: ProtectionKey) => spec.Labels?.[protectionLabels[key]] === OFF;

/** Reports whether the user has taken a service out of its stack's group. */
export function declinesGroup(spec: ServiceSpec): boolean {
  return isTurnedOff(spec, 'standby') || isTurnedOff(spec, 'snapshots');
}

/** Reports whether a backup of a service would have anything to save. */
export function canBackUp(spec: ServiceSpec): boolean {
  const volumes = localVolumeMounts(spec.TaskTemplate);
  const hasVolumeData = potentialDataMounts(spec).some((mount) => volumes.includes(mount));
  return hasVolumeData || hasDump(spec);
}

/**
 * Returns the services whose data cannot be in one group with that of the others. Each has a clause that says why, and
 * whose subject is the service. A volume is either in the group or not, so its users share their fate.
 */
export function findGroupObstacles(specs: readonly ServiceSpec[]): Map<ServiceSpec, string> {
  const written = new Set(specs.flatMap(potentialDataMounts).map(dataNameOf));
  const uses = specs.flatMap((spec) => {
    const mounts = recordedMounts({ ...spec, Labels: { ...spec.Labels, 'ruche.volume.affinity': 'require' } });
    return mounts.map((mount) => ({ spec, name: dataNameOf(mount) })).filter(({ name }) => written.has(name));
  });
  const usersByName = Map.groupBy(uses, ({ name }) => name);
  const sharers = mergeOverlapping(Array.from(usersByName.values(), (users) => users.map(({ spec }) => spec)));
  const obstacles = new Map<ServiceSpec, string>();
  for (const members of new Set(sharers.values())) {
    const cause = members.find((spec) => ownObstacle(spec) !== undefined);
    if (cause === undefined) continue;
    const inherited = `shares a volume with ${cause.Name}, which ${ownObstacle(cause)}`;
    for (const spec of members) obstacles.set(spec, ownObstacle(spec) ?? inherited);
  }
  return obstacles;
}

function ownObstacle(spec: ServiceSpec): string | undefined {
  if ((spec.Mode?.Global ?? spec.Mode?.GlobalJob) !== undefined) return 'is global';
  const obstacle = standbyObstacle(spec);
  if (obstacle !== undefined) return obstacle;
  // The replicas of a service that shares a volume are already kept on one node.
  const maySpread = spec.Labels?.['ruche.placement.with'] === undefined;
  const hasReplicas = desiredReplicas(spec) > 1 || isAutoscaled(spec);
  return maySpread && hasReplicas ? 'has several replicas with their own data' : undefined;
}

/** Data that a key of `x-ruche` or a label of its service does not protect. */
export interface UnprotectedData {
  readonly spec: ServiceSpec;
  /** A clause that names the data and the cause. */
  readonly reason: string;
  /** The line of a Compose file that accepts this. */
  readonly line: string;
}

/**
 * Finds the data of one stack that lacks a protection which the file asks for, although its service has not said `off`.
 *
 * @param stackKeys The keys of `x-ruche`. Each service's own labels count too.
 * @param snapshotsKey The part of `x-ruche` that asks for snapshots.
 */
export function findUnprotectedData(
  specs: readonly ServiceSpec[],
  stackKeys: readonly ProtectionKey[],
  snapshotsKey = 'snapshots',
): UnprotectedData[] {
  const obstacles = findGroupObstacles(specs);
  const namesOf = (members: readonly ServiceSpec[]) => new Set(members.flatMap(snapshotMounts).map(dataNameOf));
  const covered = { standby: namesOf(specs.filter(hasStandby)), snapshots: namesOf(specs.filter(hasSnapshots)) };
  return specs.flatMap((spec) => {
    const isRequested = (key: ProtectionKey) =>
      !isTurnedOff(spec, key) && (stackKeys.includes(key) || spec.Labels?.[protectionLabels[key]] !== undefined);
    const gapOf = (key: ProtectionKey, omitted: readonly Mount[], obstacle?: string) => {
      const written = key === 'snapshots' ? snapshotsKey : key;
      const source = stackKeys.includes(key) ? `"${written}" under x-ruche` : `the label ${protectionLabels[key]}`;
      return omitted.length === 0 ? [] : [describeGap(spec, { key, source, omitted, obstacle })];
    };
    const gaps: UnprotectedData[] = [];
    const groupKey = (['standby', 'snapshots'] as const).find(isRequested);
    // A service that replicates itself survives a node without a standby, and so does a network volume.
    if (groupKey !== undefined && !declinesGroup(spec) && !rebuildsVolumes(spec)) {
      const data = [...potentialDataMounts(spec), ...(isRequested('snapshots') ? networkVolumeMounts(spec) : [])];
      const omitted = data.filter((mount) => !covered[groupKey].has(dataNameOf(mount)));
      gaps.push(...gapOf(groupKey, omitted, obstacles.get(spec)));
    }
    if (isRequested('backup')) gaps.push(...gapOf('backup', mountsWithoutBackup(spec)));
    return gaps;
  });
}

interface Gap {
  readonly key: ProtectionKey;
  /** Names the part of the file that asks for the protection. */
  readonly source: string;
  readonly omitted: readonly Mount[];
  readonly obstacle: string | undefined;
}

function describeGap(spec: ServiceSpec, { key, source, omitted, obstacle }: Gap): UnprotectedData {
  const uncopyable = omitted.filter((mount) => !isPlainVolume(spec, mount));
  const named = uncopyable.length > 0 ? uncopyable : omitted;
  const data = formatList(named.map((mount) => `${dataNameOf(mount)} (at ${mount.Target})`));
  const cause =
    uncopyable.length > 0 || obstacle === undefined
      ? 'only plain named volumes can be copied'
      : `the service ${obstacle}`;
  const alternative =
    key === 'backup' && hasDump(spec) ? `; if the dump has that data, set the label ${DUMP_ONLY_LABEL} to "true"` : '';
  const reason = `${source} does not protect ${data}, because ${cause}${alternative}`;
  // With `off`, the other volumes of the service would lose their protection too.
  const hasOtherData = uncopyable.length > 0 && potentialDataMounts(spec).some((mount) => isPlainVolume(spec, mount));
  if (!hasOtherData) return { spec, reason, line: `deploy: {labels: {${protectionLabels[key]}: "${OFF}"}}` };
  const ignored = [...(labelValue(spec, 'ruche.volume.ignore') ?? []), ...uncopyable.map(({ Target }) => Target)];
  return {
    spec,
    reason: `${reason}; a path that you ignore is not copied in a move or a failover either`,
    line: `deploy: {labels: {ruche.volume.ignore: "${ignored.join(',')}"}}`,
  };
}

/** The kinds of protection, with the strongest first. A standby includes snapshots. */
const kinds = [
  { key: 'standby', noun: 'standby', has: hasStandby },
  { key: 'snapshots', noun: 'snapshots', has: hasSnapshots },
  { key: 'backup', noun: 'scheduled backups', has: hasBackupSchedule },
] as const;

/**
 * Describes each service of one stack whose data lacks a protection that other data of the stack has. After a failover
 * or a restore, only a part of such an application would return. A label with the value `off` accepts that.
 */
export function describeProtectionGaps(specs: readonly ServiceSpec[]): Array<{ service: string; message: string }> {
  const inUse = kinds.filter(({ has }) => specs.some(has));
  if (inUse.length === 0) return [];
  const obstacles = findGroupObstacles(specs);
  const protectedNames = (has: (spec: ServiceSpec) => boolean) =>
    new Set(
      specs
        .filter(has)
        .flatMap(potentialDataMounts)
        .map(dataNameOf)
        .filter((name) => !isHostPath(name)),
    );
  const coverage = inUse.map((kind) => ({ ...kind, names: protectedNames(kind.has) }));

  return specs.flatMap((spec) => {
    const data = potentialDataMounts(spec).map(dataNameOf);
    // A service that replicates itself survives a node without a standby.
    const isExempt = (key: ProtectionKey) =>
      key === 'backup' ? isTurnedOff(spec, key) : declinesGroup(spec) || rebuildsVolumes(spec);
    const gap = coverage.find(
      ({ key, has, names }) => !has(spec) && !isExempt(key) && data.some((name) => !names.has(name)),
    );
    if (gap === undefined) return [];

    const others = formatList(
      specs
        .filter(gap.has)
        .map(({ Name = '' }) => Name)
        .sort(),
    );
    const own = kinds.filter(({ has }) => has(spec)).map(({ noun }) => noun);
    const protection = own.length === 0 ? 'nothing protects its data' : `it has only ${formatList(own)}`;
    const obstacle = gap.key === 'backup' && canBackUp(spec) ? undefined : obstacles.get(spec);
    const remedy =
      obstacle === undefined ? `to protect the whole stack, set "${gap.key}" under x-ruche` : `it ${obstacle}`;
    const acceptance = `to accept this, give it the label ${protectionLabels[gap.key]}=${OFF}`;
    const message = `${spec.Name} has no ${gap.noun}, unlike ${others}; ${protection}; ${remedy}; ${acceptance}`;
    return { service: spec.Name ?? '', message };
  });
}
