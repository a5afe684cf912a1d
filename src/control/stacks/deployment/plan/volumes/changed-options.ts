/**
 * Refuses another driver or other driver options for a volume that a running task has. An engine applies them only when it creates
 * a volume, so the node would reject the new task after the old one has stopped.
 */
import {
  equalCanonical,
  type Mount,
  matchesConstraints,
  type Service,
  type ServiceSpec,
  STACK_LABEL,
} from '../../../../../model/index.ts';
import type { View } from '../../../../../store/index.ts';
import { constraintsOf } from '../../../../replicas/tasks/index.ts';
import { type Finding, finding } from '../../../../runtime/write-context.ts';
import { mountsOf } from '../../../../volumes/records/index.ts';
import { nameOfSpec, servicesOfStack } from '../../revisions/lookup.ts';
import type { ProposedRevision } from '../proposed-revision.ts';

/** Each task gets a new volume under such a name. */
const NAME_PER_TASK = /\.Task\.(ID|Name)/;

export function volumeOptionRefusals(proposed: ProposedRevision): Finding[] {
  const { view, stack, content } = proposed;
  const live = servicesOfStack(view, stack);
  const refusals = content.Services.flatMap(({ Spec }) => {
    const name = nameOfSpec(Spec);
    const service = live.get(name);
    return (service === undefined ? [] : changedVolumes(view, service, Spec)).map((volume) => {
      const problem = `the volume ${volume} exists with another driver or other driver_opts, which an engine cannot change`;
      const advice = `to get a new volume with these settings, add "name: ${volume}-2" to its definition, and deploy with --allow-empty-volumes`;
      return finding('refusal', 'driver', name, `${name}: ${problem}; ${advice}`);
    });
  });
  return refusals;
}

function changedVolumes(view: View, service: Service, spec: ServiceSpec): string[] {
  const configured = mountsOf(spec).filter(
    ({ Source, VolumeOptions }) => Source && !NAME_PER_TASK.test(Source) && VolumeOptions?.DriverConfig,
  );
  if (configured.length === 0) return [];
  const inUse = mountsOfRunningTasks(view, service, spec);
  const earlier = mountsOf(service.PreviousSpec ?? {});
  const changed = configured.filter((mount) =>
    inUse.some((running) => running.Source === mount.Source && contradicts(mount, running, earlier)),
  );
  return changed.flatMap(({ Source }) => Source ?? []);
}

/** Returns the mounts on the nodes that the new spec still allows. The live spec may be one that has never run. */
function mountsOfRunningTasks(view: View, service: Service, spec: ServiceSpec): Mount[] {
  const constraints = constraintsOf(spec.TaskTemplate);
  return [...view.tasksOfService(service.ID)].flatMap((task) => {
    const node = task.Status.State === 'running' && task.NodeID ? view.get('node', task.NodeID) : undefined;
    if (node === undefined || !matchesConstraints(constraints, node)) return [];
    return view.template(task.ServiceID, task.Internal.SpecVersion)?.Spec.ContainerSpec?.Mounts ?? [];
  });
}

/** Reports whether the volume of a running mount is known to have other settings than `desired`. */
function contradicts(desired: Mount, running: Mount, earlier: readonly Mount[]): boolean {
  const { DriverConfig: existing, Labels } = running.VolumeOptions ?? {};
  const { Name, Options } = desired.VolumeOptions?.DriverConfig ?? {};
  // A mount without settings accepts any volume: an external one, or one whose settings the file has lost by mistake.
  if (existing === undefined && Labels?.[STACK_LABEL] === undefined) return false;
  if (existing?.Options === undefined && earlier.some((mount) => equalCanonical(mount, desired))) return false;
  const withoutTag = (driver: string) => driver.replace(/:latest$/, '');
  if (Name !== undefined && withoutTag(Name) !== withoutTag(existing?.Name ?? 'local')) return true;
  return Options !== undefined && !equalCanonical(Options, existing?.Options ?? {});
}
