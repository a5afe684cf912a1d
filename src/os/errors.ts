import { type CodeOf, defineErrors } from '../base/index.ts';

export const osError = defineErrors({
  'state-unreadable': {
    kind: 'internal',
    message: ({ file, reason }: { file: string; reason: string }) =>
      `cannot use ${file}: ${reason}. Nothing was changed. Restore it from a backup, or force this node to leave the swarm`,
  },
});

declare module '../base/index.ts' {
  interface ErrorCodes {
    os: CodeOf<typeof osError>;
  }
}
