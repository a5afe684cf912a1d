import { findRepository } from '../../../control/index.ts';
import type { Remedy } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';

/** Returns the remedy that backs up all volumes, unless the cluster has no repository for that. */
export function backupRemedy(view: View): Remedy | undefined {
  return findRepository(view) === undefined ? undefined : { Kind: 'back-up' };
}
