/** The last phase of a restore, in which the replicas must become stable with the new data. */
import type { Instant } from '../../../base/index.ts';
import {
  describeVolumes,
  hasFeatureLevel,
  isJob,
  LEVEL_0_5,
  type ServiceId,
  type VolumeRestore,
} from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import { isSettled, replicasOf } from '../../replicas/state/index.ts';
import { type SlotKey, slotKeyOf } from '../../replicas/tasks/index.ts';
import { findHold, type Resumption, resumptionOf } from '../../volumes/holds/index.ts';
import { storedError } from './errors.ts';
import { releaseAll, restoreUpdate } from './restore-status.ts';

/** Returns the services that the restore of a dump is about to stop, and that work now. The others cannot fail it. */
export function workingClients(view: View, { Spec: { Dump, Stack } }: VolumeRestore, now: Instant): ServiceId[] {
  if (Dump === undefined || Stack === undefined) return [];
  const services = [...view.find('service', 'stack', Stack)].filter(({ Spec }) => !isJob(Spec));
  const observation = { since: now, now, version: 'any' } as const;
  return services
    .filter((service) => replicasOf(view, service, observation).replicas.every(isSettled))
    .map(({ ID }) => ID);
}

/** Returns the transaction that releases the tasks of a restore whose data is in place. */
export function monitoringStart(
  view: View,
  restore: VolumeRestore,
  KeptVolumes: readonly string[],
  now: Instant,
): Transaction {
  const { Clients = [] } = restore.Status;
  const isMonitored = restore.Spec.HeldSlots.length > 0 && hasFeatureLevel(view, LEVEL_0_5);
  const Status: VolumeRestore['Status'] = isMonitored
    ? { Phase: 'monitoring', KeptVolumes, Clients, PhaseStartedAt: now }
    : { Phase: 'complete', KeptVolumes, FinishedAt: now };
  return restoreUpdate(restore, Status, releaseAll(view, restore));
}

/** Returns the store time from which `monitoringEnd` ends the restore, unless the state changes before then. */
export function monitoringDueAt(view: View, restore: VolumeRestore): Instant {
  const resumption = resumptionAfter(view, restore, view.storeTime);
  return resumption.state === 'waiting' ? resumption.recheckAt : 0;
}

/** Returns the transaction that ends a restore, or `undefined` if it must wait. The new data stays even if the tasks fail. */
export function monitoringEnd(view: View, restore: VolumeRestore, now: Instant): Transaction | undefined {
  const resumption = resumptionAfter(view, restore, now);
  if (resumption.state === 'waiting') return undefined;
  const { KeptVolumes = [] } = restore.Status;
  if (resumption.state === 'settled')
    return restoreUpdate(restore, { Phase: 'complete', KeptVolumes, FinishedAt: now });
  const kept = KeptVolumes.length === 0 ? '' : `; the replaced data is in ${describeVolumes(KeptVolumes)}`;
  const message = `the data is now on ${restore.Spec.Hostname}, but ${storedError(resumption.reason)}${kept}`;
  return restoreUpdate(restore, { Phase: 'failed', Error: message, KeptVolumes, FinishedAt: now });
}

function resumptionAfter(view: View, { Spec, Status }: VolumeRestore, now: Instant): Resumption {
  const { Clients = [], PhaseStartedAt = 0 } = Status;
  const ofClients = Clients.flatMap((id) => Array.from(view.tasksOfService(id), slotKeyOf));
  // `planRestore` has made the keys.
  const slots = new Set([...(Spec.HeldSlots as readonly SlotKey[]), ...ofClients]);
  // Whoever else holds a slot, such as a recovery with more volumes to restore, waits for it.
  const released = [...slots].filter((key) => findHold(view, key) === undefined);
  return resumptionOf(view, released, PhaseStartedAt, now);
}
