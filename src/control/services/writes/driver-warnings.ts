import {
  COMMAND,
  equalCanonical,
  hasSnapshots,
  hostNeedsOf,
  matchesConstraints,
  type ServiceSpec,
  unmetNeeds,
  type VolumeRecord,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { constraintsOf } from '../../replicas/tasks/index.ts';

/** Warns about devices, and log and volume driver settings, that the nodes will not be able to apply. */
export function driverWarnings(view: View, spec: ServiceSpec, previous?: ServiceSpec): readonly string[] {
  const warnings = [
    ...volumeChangeWarnings(previous ?? {}, spec),
    ...deviceWarnings(view, spec),
    ...poolWarnings(view, spec),
  ];
  const driver = spec.TaskTemplate?.LogDriver?.Name;
  if (driver !== undefined && driver !== previous?.TaskTemplate?.LogDriver?.Name && !hasLogDriver(view, driver))
    warnings.push(
      `no node has the log driver ${driver}, so the tasks will stay pending: use a driver that ${COMMAND.dockerInfo} lists, or add a node whose Docker Engine has this driver`,
    );
  return warnings;
}

/** Without this warning, a global service with a misspelled device would have no task that could show an error. */
function deviceWarnings(view: View, spec: ServiceSpec): string[] {
  const needs = hostNeedsOf(spec.TaskTemplate?.ContainerSpec, spec.Labels);
  if (needs === undefined) return [];
  const missing = new Set<string>();
  for (const node of view.list('node')) {
    const unmet = unmetNeeds(needs, node);
    if (unmet.length === 0) return [];
    for (const each of unmet) missing.add(each);
  }
  return [`no node has the ${[...missing].join(' and the ')}, so no task will run until a node does`];
}

/** Reports whether a service may run on a node that supports snapshots, and has no data on another kind of node. */
export function canHaveSnapshots(view: View, spec: ServiceSpec): boolean {
  if (dataWithoutPool(view, spec).length > 0) return false;
  const constraints = constraintsOf(spec.TaskTemplate);
  for (const node of view.list('node'))
    if (!node.Description?.Internal?.PoolUnsupported && matchesConstraints(constraints, node)) return true;
  return false;
}

function dataWithoutPool(view: View, spec: ServiceSpec): VolumeRecord[] {
  return [...view.byName('service', spec.Name ?? '')]
    .flatMap(({ ID }) => [...view.find('volumeRecord', 'service', ID)])
    .filter(({ NodeID }) => view.get('node', NodeID)?.Description?.Internal?.PoolUnsupported);
}

/** The tasks stay with their data, so it does not help that another node supports snapshots. */
function poolWarnings(view: View, spec: ServiceSpec): string[] {
  if (!hasSnapshots(spec)) return [];
  return dataWithoutPool(view, spec).map(
    ({ Name, Hostname }) =>
      `${Name} is on ${Hostname}, which has no btrfs or uses the Docker Engine, so no new task can start with ruche.volume.snapshots: move the data with "${COMMAND.volumeMove}" first`,
  );
}

/** As in the scheduler, a node that lists no log drivers is assumed to have all of them. */
function hasLogDriver(view: View, driver: string): boolean {
  if (driver === 'none') return true;
  for (const { Description } of view.list('node')) {
    const drivers = (Description?.Engine?.Plugins ?? []).filter(({ Type }) => Type === 'Log');
    if (drivers.length === 0 || drivers.some(({ Name }) => Name === driver || Name === `${driver}:latest`)) return true;
  }
  return false;
}

/** Warns about each named volume whose driver or options differ from those that `before` created it with. */
function volumeChangeWarnings(before: ServiceSpec, after: ServiceSpec): string[] {
  const configsOf = ({ TaskTemplate }: ServiceSpec) =>
    (TaskTemplate?.ContainerSpec?.Mounts ?? []).flatMap(({ Type, Source, VolumeOptions }) =>
      Type === 'volume' && Source !== undefined ? [[Source, VolumeOptions?.DriverConfig ?? {}] as const] : [],
    );
  const oldConfigs = new Map(configsOf(before));
  return configsOf(after).flatMap(([name, { Name, Options }]) => {
    const old = oldConfigs.get(name);
    if (old === undefined) return [];
    const hasNewDriver = Name !== undefined && Name !== (old.Name ?? 'local');
    const fix = 'use a new volume name, or remove the volume from those nodes';
    if (hasNewDriver || (Options !== undefined && !equalCanonical(Options, old.Options)))
      return `the driver or driver options of volume ${name} changed: nodes that already have this volume will reject the new tasks; ${fix}`;
    // Nodes cannot reject this case, because it is identical to the mount of an external volume.
    const isDriverRemoved = Name === undefined && (old.Name ?? 'local') !== 'local';
    if (isDriverRemoved || (Options === undefined && old.Options !== undefined))
      return `the driver or driver options of volume ${name} were removed: nodes that already have this volume keep the old settings, and other nodes create an empty volume; ${fix}`;
    return [];
  });
}
