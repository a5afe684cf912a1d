/**
 * The rules for snapshots and restores. What a request acts on is known only once the repository has been read, so the handlers call
 * these functions. `permissions` is undefined for a caller with full access.
 */
import type { RestorePlan } from '../../control/index.ts';
import {
  type BackupSnapshot,
  type Permissions,
  STACK_LABEL,
  VOLUME_CLAIM_LABEL,
  type VolumeReference,
} from '../../model/index.ts';
import type { View } from '../../store/index.ts';
import { MAX_SPEC_BYTES } from '../http/body.ts';
import { stackOf } from '../swarm/stacks.ts';
import { denied } from './errors.ts';
import type { Rule } from './rules.ts';
import { visibleView } from './visibility.ts';
import { check, checkService, operateService, requireOperator } from './write-rules.ts';

/** The gate checks the grants again after a rule, so a rule reads the body. A slow one then cannot outlast a revocation. */
export const startRestore: Rule = async (context) => {
  requireOperator(context);
  await context.exchange.readBody(MAX_SPEC_BYTES);
  return undefined;
};

export const startBackup: Rule = async (context) => {
  await startRestore(context);
  return operateService(context);
};

/** Another cluster may share the repository and have a stack of the same name, so only administrators see its snapshots. */
export function isSnapshotVisible(view: View, permissions: Permissions | undefined, snapshot: BackupSnapshot): boolean {
  if (permissions === undefined || permissions.isAdmin) return true;
  return (
    snapshot.Kind !== 'cluster' && snapshot.ClusterID === view.cluster()?.ID && permissions.operates(snapshot.Stack)
  );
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
 * Requires the right to change every service that a restore stops, and to mount every volume that it writes. Returns the plan with the
 * claims that the node must check, because managers do not know who owns a volume that already exists.
 */
export function authorizeRestore(view: View, permissions: Permissions | undefined, plan: RestorePlan): RestorePlan {
  if (permissions === undefined || permissions.isAdmin) return plan;
  const { Stack } = plan.spec;
  const authority = authorityOf(view, permissions);
  const claim = (volume: VolumeReference): VolumeReference => {
    if (permissions.allowsIn(Stack, `volume:${volume.Name}`)) return volume;
    if (Stack === undefined || !isNameOfStack(volume.Name, Stack))
      throw denied(
        `restoring to ${volume.Name} requires the privilege volume:${volume.Name}, or a name that starts with ${Stack ?? 'STACK'}_`,
      );
    return { ...volume, Labels: { ...volume.Labels, [STACK_LABEL]: Stack, [VOLUME_CLAIM_LABEL]: 'true' } };
  };
  const Volumes = plan.spec.Volumes.map((one) => ({ ...one, Volume: claim(one.Volume) }));
  for (const service of plan.services) {
    if (!permissions.operates(stackOf(service))) throw denied('a service outside your stacks uses the volume');
    checkService(authority, `service ${service.Spec.Name}`, service.Spec);
  }
  return { ...plan, spec: { ...plan.spec, Volumes } };
}

const isNameOfStack = (name: string, stack: string | undefined) => stack !== undefined && name.startsWith(`${stack}_`);
const specOfStack = (stack: string | undefined) => ({ Labels: stack === undefined ? {} : { [STACK_LABEL]: stack } });

function authorityOf(view: View, permissions: Permissions) {
  return { permissions, view: () => view, visible: () => visibleView(view, permissions) };
}
