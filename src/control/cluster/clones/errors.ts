import { type CodeOf, defineErrors } from '../../../base/index.ts';
import type { Explanation } from '../../../model/index.ts';

const cloneError = defineErrors({
  'clone-impossible': { kind: 'conflict', message: ({ reason }: { reason: Explanation }) => reason },
  'backup-unusable': { kind: 'conflict', message: ({ reason }: { reason: Explanation }) => reason },
});

export const cloneImpossible = (reason: Explanation) => cloneError('clone-impossible', { reason });

/** Returns the reason of a clone that lacks memory or disk space. */
export const doesNotFit = (cause: string): string => `the clone does not fit: ${cause}`;

/** Fails a drill. Any other error while it is planned is no evidence against the backup, and leaves it inconclusive. */
export const backupUnusable = (reason: Explanation) => cloneError('backup-unusable', { reason });

declare module '../../../base/index.ts' {
  interface ErrorCodes {
    clones: CodeOf<typeof cloneError>;
  }
}
