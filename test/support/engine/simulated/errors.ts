import { type CodeOf, defineErrors } from '../../../../src/base/index.ts';

/** Errors that a test or the simulator injects into the simulated engine. */
export const simulatedError = defineErrors({
  'simulated-error': { kind: 'internal', message: ({ text }: { text: string }) => text },
  'simulated-outage': {
    kind: 'unavailable',
    retryable: true,
    message: () => 'Cannot connect to the container engine. Is it running?',
  },
});

declare module '../../../../src/base/index.ts' {
  interface ErrorCodes {
    simulated: CodeOf<typeof simulatedError>;
  }
}
