import { type CodeOf, defineErrors } from '../base/index.ts';

export const osError = defineErrors({
  'state-unreadable': {
    kind: 'internal',
    message: ({ file, reason }: { file: string; reason: string }) =>
      `${file} can't be used: ${reason}. Nothing was changed. Restore it from a backup, or leave the swarm by force`,
  },
});

declare module '../base/index.ts' {
  interface ErrorCodes {
    os: CodeOf<typeof osError>;
  }
}
