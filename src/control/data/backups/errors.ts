import { type CodeOf, defineErrors, messageOf, sanitizeLine } from '../../../base/index.ts';
import { advise } from '../../../model/index.ts';

export const backupError = defineErrors({
  'backup-repository-missing': {
    kind: 'conflict',
    message: () =>
      advise`the cluster has no backup repository; an administrator can set one with: ${{ Kind: 'set-repository' }}`,
  },
  'backup-in-rehearsal': {
    kind: 'conflict',
    message: () => 'this cluster is the rehearsal of a recovery, so it only reads the backup repository',
  },
  'backup-repository-busy': {
    kind: 'conflict',
    message: ({ id }: { id: string }) => `restore ${id} is reading from the repository; wait for it, or cancel it`,
  },
  'backup-already-requested': {
    kind: 'conflict',
    message: ({ service }: { service: string }) =>
      advise`a backup of ${service} is already in progress; wait for it, or run: ${{ Kind: 'cancel-backup', Service: service }}`,
  },
  'backup-not-requested': {
    kind: 'conflict',
    message: ({ service }: { service: string }) => `no requested backup of ${service} is in progress`,
  },
  'backup-repair-refused': {
    kind: 'conflict',
    message: () =>
      advise`a repair needs a check that has read the repository and has found damage; run: ${{ Kind: 'repair-backups' }}`,
  },
  'backup-verification-busy': {
    kind: 'conflict',
    message: () =>
      advise`the repository is already being verified; wait for that, or run: ${{ Kind: 'cancel-verification' }}`,
  },
});

const MAX_ERROR_CHARACTERS = 800;

/** Sanitizes and truncates an error's message for the store. The message can quote untrusted output of a node or a container. */
export function storedError(error: unknown): string {
  return sanitizeLine(messageOf(error)).slice(0, MAX_ERROR_CHARACTERS);
}

declare module '../../../base/index.ts' {
  interface ErrorCodes {
    backup: CodeOf<typeof backupError>;
  }
}
