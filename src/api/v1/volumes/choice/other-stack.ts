/** Adapts a choice of snapshots to the stack that gets them. */

import { databaseInVolume, findPasswordConflict, specsOfStack } from '../../../../control/index.ts';
import { type BackupSnapshot, dedicatedDatabaseMountOf } from '../../../../model/index.ts';
import type { View } from '../../../../store/index.ts';
import { findDumpBeside } from './by-id.ts';
import type { SnapshotCatalog } from './catalog.ts';

/** Replaces the files of each database that has its own passwords in that stack with the dump of the same backup. */
export async function withDumpsForStack(
  view: View,
  catalog: SnapshotCatalog,
  steps: readonly (readonly BackupSnapshot[])[],
  stack: string,
): Promise<(readonly BackupSnapshot[])[]> {
  const targets = specsOfStack(view, stack);
  const dumps = new Map<BackupSnapshot, BackupSnapshot>();
  for (const files of steps.flat()) {
    const { Stack, Volume, Local } = files;
    if (Local !== undefined || Stack === undefined || Stack === stack || !Volume?.startsWith(`${Stack}_`)) continue;
    const volume = stack + Volume.slice(Stack.length);
    const target = databaseInVolume(targets, volume);
    // A dump does not have the other files of a volume.
    if (target === undefined || dedicatedDatabaseMountOf(target) === undefined) continue;
    if (findPasswordConflict(view, files, volume, targets) === undefined) continue;
    const dump = findDumpBeside([files], await catalog.backups());
    if (dump !== undefined) dumps.set(files, dump);
  }
  const remaining = steps.map((step) => step.filter((snapshot) => !dumps.has(snapshot)));
  return [...remaining.filter((step) => step.length > 0), ...Array.from(dumps.values(), (dump) => [dump])];
}
