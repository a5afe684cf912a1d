import { type CodeOf, defineErrors, messageOf } from '../../../base/index.ts';
import { commandOf } from '../../../model/index.ts';

export const taskCliError = defineErrors({
  'copy-refused': { kind: 'invalid', message: ({ reason }: { reason: string }) => `cannot copy: ${reason}` },
  'exec-option-misplaced': {
    kind: 'invalid',
    message: ({ option }: { option: string }) => `put options such as ${option} before the service name`,
  },
  'run-option-misplaced': {
    kind: 'invalid',
    message: ({ option }: { option: string }) =>
      `put options such as ${option} before the service name, or put -- before the arguments of the entrypoint`,
  },
  'run-input-not-terminal': {
    kind: 'invalid',
    message: () => 'the input is not a terminal; remove --tty, or add --no-interactive',
  },
  'run-variable-unset': {
    kind: 'invalid',
    message: ({ name }: { name: string }) => `the variable ${name} is not set here; use --env ${name}=VALUE`,
  },
  'run-aborted': {
    kind: 'conflict',
    message: ({ reason }: { reason: string }) => `the one-off task did not run to its end: ${reason}`,
  },
  'run-connection-lost': {
    kind: 'unavailable',
    message: ({ cause }: { cause: unknown }) =>
      `lost the connection to the one-off task, so its output may be incomplete and its result is unknown (${messageOf(cause)})`,
  },
  'exec-result-lost': {
    kind: 'unavailable',
    message: () => 'the output of the command may be incomplete, because its manager or its container has stopped',
  },
  'exec-stream-failed': {
    kind: 'unavailable',
    message: ({ cause }: { cause: unknown }) =>
      `the output of the command may be incomplete, and the command may still run: ${messageOf(cause)}`,
  },
  'clone-ended': {
    kind: 'unavailable',
    message: ({ reason }: { reason: string }) => `the copy cannot be used: ${reason}`,
  },
  'exec-session-ended': { kind: 'unavailable', message: () => 'the session ended while the command was still running' },
  'target-name-invalid': {
    kind: 'invalid',
    message: ({ name }: { name: string }) => `${JSON.stringify(name)} is not a service or task name`,
  },
  'target-task-not-running': {
    kind: 'conflict',
    message: ({ name, state }: { name: string; state: string }) => `task ${name} is not running; its state is ${state}`,
  },
  'target-has-no-task': {
    kind: 'conflict',
    message: ({ name }: { name: string }) =>
      `service ${name} has no running task; run: ${commandOf({ Kind: 'explain', Service: name })}`,
  },
});

declare module '../../../base/index.ts' {
  interface ErrorCodes {
    taskCli: CodeOf<typeof taskCliError>;
  }
}
