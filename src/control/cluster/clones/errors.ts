import { type CodeOf, defineErrors } from '../../../base/index.ts';
import type { Explanation } from '../../../model/index.ts';

const cloneError = defineErrors({
  'clone-impossible': { kind: 'conflict', message: ({ reason }: { reason: Explanation }) => reason },
});

export const cloneImpossible = (reason: Explanation) => cloneError('clone-impossible', { reason });

declare module '../../../base/index.ts' {
  interface ErrorCodes {
    clones: CodeOf<typeof cloneError>;
  }
}
