/** The files of a database have its passwords, so only a dump can fill the database of a stack that has other ones. */

import {
  advise,
  type BackupSnapshot,
  type Explanation,
  type ServiceSpec,
  type VolumeOperation,
  volumesOfOperation,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { compareCredentials, databaseInVolume, specsOfStack } from '../../volumes/records/index.ts';
import { impossible } from './errors.ts';

const isScaledToZero = ({ Mode }: ServiceSpec): boolean => Number(Mode?.Replicated?.Replicas) === 0;

/**
 * Returns why the database among `targets` that would start on a volume must not get the files of another stack there.
 * If the passwords cannot be compared, a user confirms that they fit by stopping the database.
 *
 * @param stack The stack that a restore fills. A preview has none, because it always gets the newest backup.
 */
export function findPasswordConflict(
  view: View,
  snapshot: BackupSnapshot,
  volume: string,
  targets: readonly ServiceSpec[],
  stack?: string,
): Explanation | undefined {
  const target = databaseInVolume(targets, volume);
  if (snapshot.Kind !== 'files' || target === undefined) return undefined;
  const source = databaseInVolume(specsOfStack(view, snapshot.Stack), snapshot.Volume);
  const comparison = source === undefined ? 'unknown' : compareCredentials(view, source, target);
  if (comparison === 'same' || (comparison === 'unknown' && isScaledToZero(target))) return undefined;

  const name = target.Name ?? '';
  if (source === undefined) {
    const stop = { Kind: 'scale-to-zero', Service: name } as const;
    return advise`${name} would get the passwords that are in the files of ${snapshot.Volume ?? ''}; load a dump instead, or run "${stop}", repeat this command, and deploy it with those passwords`;
  }
  const Service = source.Name ?? '';
  const condition = isScaledToZero(target) ? ' once it runs' : '';
  const problem = `${name} would lose its own passwords with the files of ${Service}; it keeps them with a dump${condition}`;
  const dump = { Kind: 'dump-database', Service } as const;
  if (stack === undefined)
    return advise`${problem}, which is chosen if the newest backup has one; to save one, run: ${dump}`;
  const load = { Kind: 'load-dump-into-stack', Service, Stack: stack } as const;
  return advise`${problem}, which only a backup can have; to save one, run "${dump}", and to load it, run: ${load}`;
}

/**
 * A stack that is not deployed yet is checked by its first deployment.
 *
 * @throws {RucheError} `volume-operation-impossible` if a restore would replace the passwords of a database.
 */
export function rejectForeignPasswords(
  view: View,
  Spec: VolumeOperation['Spec'],
  snapshots: readonly BackupSnapshot[],
): void {
  const targets = specsOfStack(view, Spec.Stack);
  for (const [at, volume] of volumesOfOperation({ Spec }).entries()) {
    const snapshot = snapshots[at];
    if (snapshot === undefined || snapshot.Stack === Spec.Stack) continue;
    const conflict = findPasswordConflict(view, snapshot, volume, targets, Spec.Stack);
    if (conflict !== undefined) throw impossible(conflict);
  }
}
