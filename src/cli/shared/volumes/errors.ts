import { type CodeOf, defineErrors } from '../../../base/index.ts';
import { commandOf } from '../../../model/index.ts';

export const volumeCliError = defineErrors({
  'volume-usage': { kind: 'invalid', message: ({ reason }: { reason: string }) => reason },
  'volume-backup-failed': {
    kind: 'internal',
    message: ({ service, reason }: { service: string; reason: string }) =>
      `the backup of ${service} has failed: ${reason}`,
  },
  'backup-verification-failed': {
    kind: 'internal',
    message: ({ reason }: { reason: string }) => `the repository could not be verified: ${reason}`,
  },
  'backup-repository-damaged': {
    kind: 'internal',
    message: ({ advice }: { advice: string }) => `the repository is damaged, and new snapshots may be too; ${advice}`,
  },
  'backups-missing': {
    kind: 'internal',
    message: ({ names }: { names: string }) =>
      `the repository no longer has the last backup of ${names}, although its remaining data can be read; scheduled backups are repeated now, and for the others, run: ${commandOf({ Kind: 'back-up' })}`,
  },
  'volume-operation-unsuccessful': {
    kind: 'internal',
    message: ({ noun, reason }: { noun: string; reason: string }) => `the ${noun} has failed: ${reason}`,
  },
  'recovery-incomplete': {
    kind: 'conflict',
    message: ({ problems }: { problems: readonly string[] }) =>
      `the recovery is incomplete:\n  ${problems.join('\n  ')}`,
  },
  'volume-transfer-failed': {
    kind: 'internal',
    message: ({ path, reason }: { path: string; reason: string }) => `${path}: ${reason}; nothing was changed`,
  },
});

export const usageError = (reason: string) => volumeCliError('volume-usage', { reason });

declare module '../../../base/index.ts' {
  interface ErrorCodes {
    volumeCli: CodeOf<typeof volumeCliError>;
  }
}
