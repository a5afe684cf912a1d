/** Does the leader's part in the dump of a service that is scaled to zero. See docs/design/databases.md. */
import { type Clock, sleep } from '../../base/index.ts';
import { type BackupTarget, hostnameOfSlot, stopStateOf } from '../../control/index.ts';
import { nameOf, type Service } from '../../model/index.ts';
import type { View } from '../../store/index.ts';
import { refused } from '../errors.ts';
import type { StoppedDumpPlan } from '../transport/operations.ts';
import { sealed, withPayloads } from './stand-ins.ts';

const STOP_POLL_MS = 200;

/** Waits for the last tasks of a service that is scaled to zero. A task on a node that goes down no longer counts. */
export async function awaitStop(clock: Clock, view: () => View, serviceId: string, signal: AbortSignal): Promise<void> {
  while (stopStateOf(view(), serviceId) === 'stopping') {
    await sleep(clock, STOP_POLL_MS, signal);
    signal.throwIfAborted();
  }
}

/** @throws {RucheError} `volume-operation-refused` if the service has been scaled up or changed since the backup started. */
export function planStoppedDump(
  view: View,
  service: Service,
  { slot }: BackupTarget,
  command: string,
): StoppedDumpPlan {
  const { ID, Internal } = service;
  const template = view.template(ID, Internal.SpecVersion);
  const isUnchanged = view.get('service', ID)?.Internal.SpecVersion === Internal.SpecVersion;
  if (template === undefined || !isUnchanged || stopStateOf(view, ID) !== 'stopped')
    throw refused(`${nameOf('service', service)} was started or changed during the backup`);
  return { ...withPayloads(view, sealed(template, slot, hostnameOfSlot(view, service, slot))), command };
}
