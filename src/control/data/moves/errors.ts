import { type CodeOf, defineErrors } from '../../../base/index.ts';

export const moveError = defineErrors({
  'move-impossible': { kind: 'invalid', message: ({ reason }: { reason: string }) => reason },
  'move-too-many': {
    kind: 'conflict',
    message: ({ limit }: { limit: number }) => `${limit} moves are already in progress; wait for one of them`,
  },
  'move-not-cancelable': {
    kind: 'conflict',
    message: ({ id, reason }: { id: string; reason: string }) => `move ${id} cannot be canceled, because ${reason}`,
  },
});

export const impossible = (reason: string) => moveError('move-impossible', { reason });

declare module '../../../base/index.ts' {
  interface ErrorCodes {
    move: CodeOf<typeof moveError>;
  }
}
