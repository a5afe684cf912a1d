import { type CodeOf, defineErrors, formatBytes, messageOf, RucheError } from '../../base/index.ts';
import { COMMAND } from '../../model/index.ts';

/** Errors of `docker build` on the embedded engine. */
export const buildError = defineErrors({
  'build-unsupported': {
    kind: 'notImplemented',
    message: ({ what }: { what: string }) =>
      `${what} is not supported by the embedded engine's builder: omit it, or build with Docker on the client, which ${COMMAND.deploy} uses if it is running`,
  },
  'build-dockerfile-missing': {
    kind: 'invalid',
    message: ({ path }: { path: string }) =>
      `Cannot locate specified Dockerfile: ${path}: it must be a file inside the build context`,
  },
  'build-failed': { kind: 'invalid', message: ({ reason }: { reason: string }) => `build failed: ${reason}` },
  'build-out-of-memory': {
    kind: 'invalid',
    message: ({ stepBytes, nodeBytes }: { stepBytes: number; nodeBytes: number }) =>
      stepBytes === nodeBytes
        ? `the step ran out of memory; the builds on this node share at most ${formatBytes(nodeBytes)}: build on another machine, or raise buildMemoryBytes in the node's configuration`
        : `the step ran out of memory; --memory limits it to ${formatBytes(stepBytes)}, of the ${formatBytes(nodeBytes)} that the builds on this node share`,
  },
  'build-out-of-space': {
    kind: 'invalid',
    message: ({ freeBytes, cause }: { freeBytes: number; cause: unknown }) =>
      `the build has filled the ${formatBytes(freeBytes)} of disk space that the node could free for it: build on another machine, or enlarge the disk (${messageOf(cause)})`,
  },
  'build-command-failed': {
    kind: 'invalid',
    message: ({ command, exitCode }: { command: string; exitCode: number }) =>
      `The command '${command}' returned a non-zero code: ${exitCode}`,
  },
});

/** An instruction, and where it is, such as `line 3`. */
interface Located {
  readonly text: string;
  readonly location: string;
}

/** Adds the instruction to the message of an error, unless the error already says enough. */
export function failureAt({ text, location }: Located, cause: unknown): RucheError {
  if (cause instanceof RucheError && ['build-failed', 'build-command-failed'].includes(cause.code)) return cause;
  return buildError('build-failed', { reason: `Dockerfile ${location}: ${text}: ${messageOf(cause)}`, cause });
}

/** Calls `perform`, and passes its error through `failureAt`. */
export async function explainFailure<T>(instruction: Located, perform: () => T | Promise<T>): Promise<T> {
  try {
    return await perform();
  } catch (cause) {
    throw failureAt(instruction, cause);
  }
}

declare module '../../base/index.ts' {
  interface ErrorCodes {
    build: CodeOf<typeof buildError>;
  }
}
