import { RucheError } from '../../../base/index.ts';
import type { TemplateContext } from '../../../go-template/index.ts';
import {
  countsAsWritable,
  dataNameOf,
  expandContainer,
  IMPLICIT_VOLUME_LABEL,
  imageReferenceOf,
  isHostPath,
  type Mount,
  type Node,
  type NodeId,
  normalPath,
  recordedMounts,
  repositoryOfImage,
  type ServiceSpec,
  STACK_LABEL,
  type Task,
  taskTemplateContext,
  VOLUME_NAME,
  type VolumeOrigin,
  type VolumeRecord,
  volumeRecordName,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';

/** A volume or a host path that a task or a replica mounts, with the templates in its name expanded. */
export interface ExpandedMount {
  /** The name of the volume, or the host path. Its volume record has the same name. */
  readonly name: string;
  readonly isWritable: boolean;
  /** The stack that declares it. An external volume has none. */
  readonly stack: string | undefined;
}

type NamedMount = Pick<ExpandedMount, 'name' | 'stack'>;

/**
 * Combines a task's own mounts with the current labels of its service. A one-off task has the labels of the service
 * that it stands in for.
 */
export function effectiveSpec(view: View, task: Task): ServiceSpec {
  const template = view.template(task.ServiceID, task.Internal.SpecVersion);
  const spec = view.get('service', task.ServiceID)?.Spec;
  const Labels = template?.RunOf?.Labels ?? (spec === undefined ? template?.ServiceLabels : spec.Labels);
  return { ...spec, Labels: Labels ?? {}, TaskTemplate: template?.Spec ?? {} };
}

/** Returns what a task mounts on a node. Without a node, a name that depends on the node matches no record. */
export function mountsOfTask(view: View, task: Task, node: Node | undefined): ExpandedMount[] {
  const template = view.template(task.ServiceID, task.Internal.SpecVersion);
  if (template === undefined) return [];
  const placed = { ...task, NodeID: node?.ID ?? task.NodeID ?? ('' as NodeId), HasSlot: task.Internal.HasSlot };
  const context = taskTemplateContext(placed, template, node?.Description ?? {});
  // A template can yield any text. The node rejects a task with an invalid volume name, which must not get a record.
  return mountsOfSpec(effectiveSpec(view, task), context).filter(
    ({ name }) => isHostPath(name) || VOLUME_NAME.test(name),
  );
}

/**
 * Like `mountsOfTask`, for the next task of a slot. A global service has no slot, and one that is yet to be created has
 * no ID.
 */
export function mountsOfReplica(
  service: ReplicaService,
  slot: number | undefined,
  node: Node | undefined,
): ExpandedMount[] {
  return mountsOfSpec(service.Spec, replicaContext(service, slot, node));
}

type ReplicaService = { readonly ID?: string | undefined; readonly Spec: ServiceSpec };

export function replicaContext(
  { ID = '', Spec }: ReplicaService,
  slot: number | undefined,
  node: Node | undefined,
): TemplateContext {
  const { Hostname = '', Platform: { Architecture = '', OS = '' } = {} } = node?.Description ?? {};
  return {
    Service: { ID, Name: Spec.Name ?? '', Labels: Spec.Labels ?? {} },
    Node: { ID: node?.ID ?? '', Hostname, Platform: { Architecture, OS } },
    Task: { ID: '', Name: '', Slot: String(slot ?? node?.ID) },
  };
}

export function expandMounts(Mounts: readonly Mount[], context: TemplateContext): readonly Mount[] {
  try {
    return expandContainer({ Mounts }, context).Mounts ?? [];
  } catch (error) {
    // The node rejects such a task. No volume has a name with a template in it, so an operation on it fails with that
    // name.
    if (error instanceof RucheError && error.code === 'template-invalid') return Mounts;
    throw error;
  }
}

function mountsOfSpec(spec: ServiceSpec, context: TemplateContext): ExpandedMount[] {
  const byName = Map.groupBy(expandMounts(recordedMounts(spec), context), dataNameOf);
  return Array.from(byName, ([name, mounts]) => ({
    name,
    isWritable: mounts.some(countsAsWritable),
    stack: (isHostPath(name) ? spec.Labels : mounts[0]?.VolumeOptions?.Labels)?.[STACK_LABEL],
  }));
}

/**
 * Reports whether a node would reject a mount, because the volume belongs to another stack. This must agree with
 * `checkStackVolume`, which the node runs.
 */
export function isForeign({ Stack: owner }: Pick<VolumeRecord, 'Stack'>, { name, stack }: NamedMount): boolean {
  if (owner === undefined || stack === undefined || owner === stack) return false;
  return name.startsWith(`${stack}_`) || name.startsWith(`${owner}_`);
}

/** Reports whether a node has a volume of another stack under the name of a mount. Such a mount gives no right to that volume. */
export function isRejectedOn(view: View, nodeId: NodeId, mount: NamedMount): boolean {
  return view.byName('volumeRecord', volumeRecordName(nodeId, mount.name)).some((record) => isForeign(record, mount));
}

/** Returns the name and the stack for a new volume record, from the mount that creates it. */
export function namedAfter({ name, stack }: NamedMount): Pick<VolumeRecord, 'Name' | 'Stack'> {
  return { Name: name, ...(stack !== undefined && { Stack: stack }) };
}

export function implicitMounts(spec: ServiceSpec | undefined): Mount[] {
  const mounts = spec?.TaskTemplate?.ContainerSpec?.Mounts ?? [];
  return mounts.filter(({ VolumeOptions }) => VolumeOptions?.Labels?.[IMPLICIT_VOLUME_LABEL] !== undefined);
}

export function volumeOriginOf(spec: ServiceSpec, path: string): VolumeOrigin {
  return { Service: spec.Name ?? '', Repository: repositoryOfImage(imageReferenceOf(spec)), Path: normalPath(path) };
}
