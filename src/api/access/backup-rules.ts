/**
 * The rules for snapshots, restores and moves. What a request acts on is known only once it has been planned, so the handlers call
 * these functions. `permissions` is undefined for a caller with full access.
 */
import { admitPreview, findRemovalTime, type OperationPlan, stackOf, visibleView } from '../../control/index.ts';
import {
  type BackupSnapshot,
  isHostPath,
  type Permissions,
  previewOfObjectName,
  type Service,
  STACK_LABEL,
  VOLUME_CLAIM_LABEL,
  type VolumeRecord,
  type VolumeReference,
} from '../../model/index.ts';
import type { View } from '../../store/index.ts';
import { MAX_SPEC_BYTES } from '../http/body.ts';
import { denied } from '../http/errors.ts';
import type { Guard } from './rule-context.ts';
import { check, checkService, operateService, requireOperator } from './write-rules.ts';

/** The gate checks the grants again after a rule, so a rule reads the body. A slow one then cannot outlast a revocation. */
export const startOperation: Guard = async (context) => {
  requireOperator(context);
  await context.exchange.readBody(MAX_SPEC_BYTES);
  return undefined;
};

export const startBackup: Guard = async (context) => {
  await startOperation(context);
  return operateService(context);
};

/** Another cluster may share the repository and have a stack of the same name, so only administrators see its snapshots. */
export function isSnapshotVisible(view: View, permissions: Permissions | undefined, snapshot: BackupSnapshot): boolean {
  if (permissions === undefined || permissions.isAdmin) return true;
  return (
    ['files', 'dump'].includes(snapshot.Kind) &&
    snapshot.ClusterID === view.cluster()?.ID &&
    permissions.operates(snapshot.Stack) &&
    !isOfEarlierOwner(view, permissions, snapshot)
  );
}

/** Reports whether a snapshot has data that the cluster had given up before the caller got the name of its stack. */
export function isOfEarlierOwner(
  view: View,
  permissions: Permissions,
  { Stack, Time, ServiceID, VolumeIDs = [] }: Pick<BackupSnapshot, 'Stack' | 'Time' | 'ServiceID' | 'VolumeIDs'>,
): boolean {
  const hasService = ServiceID !== undefined && view.get('service', ServiceID) !== undefined;
  if (hasService || VolumeIDs.some((id) => view.get('volumeRecord', id) !== undefined)) return false;
  const [removedAt = Time] = VolumeIDs.flatMap((id) => findRemovalTime(view, id) ?? []);
  return !permissions.hasOperatedSince(Stack, removedAt);
}

/** Reading a snapshot requires what reading the same data from a task would. */
export function authorizeSnapshot(view: View, permissions: Permissions | undefined, snapshot: BackupSnapshot): void {
  if (permissions === undefined || permissions.isAdmin) return;
  const { Stack, Service = '', Volume } = snapshot;
  const authority = authorityOf(view, permissions);
  for (const service of view.byName('service', Service))
    if (stackOf(service) === Stack) checkService(authority, `service ${Service}`, service.Spec);
  const needs = Volume === undefined || isNameOfStack(Volume, Stack) ? [] : [`volume:${Volume}` as const];
  check(authority, 'the snapshot', specOfStack(Stack), needs);
}

/**
 * Requires the right to change every service that an operation stops, and to mount every volume that it writes. Returns the plan with the
 * claims that the node must check, because managers do not know who owns a volume that already exists.
 */
export function authorizeOperation<Plan extends OperationPlan>(
  view: View,
  permissions: Permissions | undefined,
  plan: Plan,
): Plan {
  if (permissions === undefined || permissions.isAdmin) return plan;
  const isMove = plan.spec.Source.Kind === 'node';
  // Administrators drain the managers to keep operators off them, and a restore needs no task on its node.
  const { Availability = 'active' } = plan.node.Spec;
  if (!isMove && Availability !== 'active')
    throw denied(
      `restoring to ${plan.spec.Target.Hostname} requires the admin role, because its availability is ${Availability}; choose another node with --node`,
    );
  // A move takes along the volumes of other services, so this check precedes any error that names a volume.
  checkUsers(view, permissions, plan.services);
  if (!permissions.operates(plan.spec.Stack)) throw denied('the volume belongs to a stack that you do not operate');
  if (!isMove && plan.spec.Stack !== undefined) admitPreview(view, plan.spec.Stack);
  const action = isMove ? 'moving' : 'restoring to';
  const claim = (volume: VolumeReference) => claimVolume(permissions, plan.spec.Stack, volume, action);
  const Volumes = plan.spec.Volumes.map((one) => ({ ...one, Volume: claim(one.Volume) }));
  return { ...plan, spec: { ...plan.spec, Volumes } };
}

/** Requires the right to a volume's name. It precedes the plan, whose errors depend on the volume's existence and its users. */
export function authorizeVolumeName(permissions: Permissions | undefined, name: string): void {
  if (permissions === undefined || permissions.isAdmin || permissions.operates(undefined)) return;
  const mayUse = (stack: string | undefined) =>
    permissions.operates(stack) && (isNameOfStack(name, stack) || permissions.allowsIn(stack, `volume:${name}`));
  if (!mayUse(previewOfObjectName(name)) && !permissions.grants.some(({ Stack }) => mayUse(Stack)))
    throw denied(`writing to ${name} requires the privilege volume:${name}, or a name that starts with STACK_`);
}

/** Requires the operator role for the owner of a volume, before a plan reveals anything about it. `stack` is the owner of a new one. */
export function authorizeImport(
  view: View,
  permissions: Permissions | undefined,
  name: string,
  stack: string | undefined,
): void {
  if (permissions === undefined || permissions.isAdmin) return;
  authorizeVolumeName(permissions, name);
  const owners = Array.from(view.find('volumeRecord', 'volume', name), ({ Stack }) => Stack);
  if (owners.includes(undefined) && !permissions.operates(undefined))
    throw denied(`importing to ${name} requires the admin role, because that volume belongs to no stack`);
  if (stack !== undefined || owners.length === 0) owners.push(stack);
  if (!owners.every((owner) => permissions.operates(owner)))
    throw denied(
      `importing to ${name} requires the operator role for its stack; name the stack of a new volume with --stack`,
    );
}

/**
 * Requires the right to mount a volume and to change its users, in order to export, remove or reset it. Returns the reference for its node, which
 * checks that the volume belongs to the operator's stack.
 */
export function authorizeVolumeAccess(
  view: View,
  permissions: Permissions | undefined,
  { Name, Stack }: Pick<VolumeRecord, 'Name' | 'Stack'>,
  users: readonly Service[],
): VolumeReference {
  const volume = { Name, Labels: {} };
  if (permissions === undefined || permissions.isAdmin) return volume;
  if (isHostPath(Name)) throw denied('giving up a host path requires the admin role');
  checkUsers(view, permissions, users);
  return claimVolume(permissions, Stack, volume, 'access to');
}

function checkUsers(view: View, permissions: Permissions, services: readonly Service[]): void {
  if (!services.every((service) => permissions.operates(stackOf(service))))
    throw denied('a service that you do not operate uses the volume');
  for (const { Spec } of services) checkService(authorityOf(view, permissions), `service ${Spec.Name}`, Spec);
}

function claimVolume(
  permissions: Permissions,
  stack: string | undefined,
  volume: VolumeReference,
  action: string,
): VolumeReference {
  if (permissions.allowsIn(stack, `volume:${volume.Name}`)) return volume;
  if (stack === undefined || !isNameOfStack(volume.Name, stack))
    throw denied(
      `${action} ${volume.Name} requires the privilege volume:${volume.Name}, or a name that starts with ${stack ?? 'STACK'}_`,
    );
  return { ...volume, Labels: { ...volume.Labels, [STACK_LABEL]: stack, [VOLUME_CLAIM_LABEL]: 'true' } };
}

const isNameOfStack = (name: string, stack: string | undefined) => stack !== undefined && name.startsWith(`${stack}_`);
const specOfStack = (stack: string | undefined) => ({ Labels: stack === undefined ? {} : { [STACK_LABEL]: stack } });

function authorityOf(view: View, permissions: Permissions) {
  return { permissions, view: () => view, visible: () => visibleView(view, permissions) };
}
