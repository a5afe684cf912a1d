import { type CodeOf, defineErrors } from '../../../base/index.ts';

/** Errors of `docker build` on the embedded engine. */
export const buildError = defineErrors({
  'build-unsupported': {
    kind: 'notImplemented',
    message: ({ what }: { what: string }) =>
      `${what} is not supported by the embedded engine's builder: omit it, or run Ruche with --engine docker`,
  },
  'build-dockerfile-missing': {
    kind: 'invalid',
    message: ({ path }: { path: string }) =>
      `Cannot locate specified Dockerfile: ${path}: it must be a file inside the build context`,
  },
  'build-failed': { kind: 'invalid', message: ({ reason }: { reason: string }) => `build failed: ${reason}` },
  'build-command-failed': {
    kind: 'invalid',
    message: ({ command, exitCode }: { command: string; exitCode: number }) =>
      `The command '${command}' returned a non-zero code: ${exitCode}`,
  },
});

declare module '../../../base/index.ts' {
  interface ErrorCodes {
    build: CodeOf<typeof buildError>;
  }
}
