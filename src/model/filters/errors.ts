import { type CodeOf, defineErrors } from '../../base/index.ts';

export const filterError = defineErrors({
  'pattern-too-expensive': {
    kind: 'invalid',
    message: ({ reason }: { reason: string }) => `the patterns are too expensive to match: ${reason}`,
  },
});

declare module '../../base/index.ts' {
  interface ErrorCodes {
    filters: CodeOf<typeof filterError>;
  }
}
