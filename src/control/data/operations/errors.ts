import { type CodeOf, defineErrors } from '../../../base/index.ts';
import type { Explanation } from '../../../model/index.ts';

export const operationError = defineErrors({
  'volume-operation-impossible': { kind: 'invalid', message: ({ reason }: { reason: string }) => reason },
  'volume-operation-too-many': {
    kind: 'conflict',
    message: ({ limit }: { limit: number }) =>
      `${limit} moves, restores or imports are already in progress; wait for one of them`,
  },
  'volume-operation-not-cancelable': {
    kind: 'conflict',
    message: ({ name, reason }: { name: string; reason: string }) => `${name} cannot be canceled, because ${reason}`,
  },
});

export const impossible = (reason: Explanation) => operationError('volume-operation-impossible', { reason });

declare module '../../../base/index.ts' {
  interface ErrorCodes {
    volumeOperation: CodeOf<typeof operationError>;
  }
}
