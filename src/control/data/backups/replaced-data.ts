/**
 * Decides when a service gets an extra backup because its data was replaced. A recovery uses the newest backup, so until
 * there is a new one, it would bring back the writes that a restore, an import, a rollback or a failover has discarded.
 */
import type { Instant } from '../../../base/index.ts';
import { clockOffsetMs, hasOperationEnded, type Service, STACK_LABEL, stackId } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { listOperations } from '../../volumes/records/index.ts';

/** A backup can pause the service, so it waits while the user checks the restored data, or tries another state. */
export const REPLACED_DATA_DELAY_MS = 60_000;

/**
 * Returns the store time of that backup, or `undefined` if none is needed now.
 *
 * @param attemptedAt When the last attempt started. If that has failed, its retries apply instead.
 */
export function replacedDataDueAt(view: View, service: Service, attemptedAt: Instant | undefined): Instant | undefined {
  const times = [...view.find('volumeRecord', 'service', service.ID)].flatMap(({ Branches, LastBackup }) => {
    const branch = Branches?.at(-1);
    if (branch === undefined || LastBackup === undefined) return [];
    const replacedAt = Date.parse(branch.At) - clockOffsetMs(view);
    return replacedAt > Math.max(LastBackup.At, attemptedAt ?? LastBackup.At) ? replacedAt : [];
  });
  if (times.length === 0 || isChanging(view, service)) return undefined;
  return Math.max(...times) + REPLACED_DATA_DELAY_MS;
}

/** A dump needs its server, and a stack can have further volumes to restore. */
function isChanging(view: View, { ID, Spec }: Service): boolean {
  const stack = view.get('stack', stackId(Spec.Labels?.[STACK_LABEL] ?? ''));
  if (stack !== undefined && stack.Deployment.Phase !== 'ended') return true;
  const running = listOperations(view).filter((operation) => !hasOperationEnded(operation));
  return running.some(({ Spec: { MovedSlots } }) => MovedSlots.some(({ ServiceID }) => ServiceID === ID));
}
