/** Decides when a deployment is followed by the first backup of its data, which would otherwise have none until its schedule. */
import type { Instant } from '../../../base/index.ts';
import {
  type BackupRepository,
  clockOffsetMs,
  isHostPath,
  parseInstant,
  type Service,
  STACK_LABEL,
  stackId,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';

/** A backup can pause its service. So it follows only a recent deployment, and not an upgrade of Ruche long after one. */
const MAX_DELAY_MS = 10 * 60_000;

/** Returns the store time of that backup for a service that has had no attempt, or `undefined` if none is needed now. */
export function firstBackupDueAt(view: View, service: Service, repository: BackupRepository): Instant | undefined {
  const stack = view.get('stack', stackId(service.Spec.Labels?.[STACK_LABEL] ?? ''));
  const { State, EndedAt = '' } = stack?.History.at(-1) ?? {};
  const endedAt = parseInstant(EndedAt);
  if (State !== 'succeeded' || endedAt === undefined) return undefined;
  const dueAt = endedAt - clockOffsetMs(view);
  if (dueAt < Math.max(repository.Internal.SetAt, view.storeTime - MAX_DELAY_MS)) return undefined;

  const records = [...view.find('volumeRecord', 'service', service.ID)];
  const isUnsaved = records.some(
    ({ Name, State, LastBackup }) =>
      !isHostPath(Name) && State !== 'new' && LastBackup?.Location !== repository.Spec.Location,
  );
  return isUnsaved ? dueAt : undefined;
}
