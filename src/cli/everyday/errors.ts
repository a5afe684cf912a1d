import { type CodeOf, defineErrors } from '../../base/index.ts';
import { COMMAND, commandOf } from '../../model/index.ts';

export const everydayCliError = defineErrors({
  'logs-options-invalid': { kind: 'invalid', message: ({ reason }: { reason: string }) => reason },
  'service-not-ready': {
    kind: 'unavailable',
    message: ({ name, reason }: { name: string; reason: string }) =>
      `${name}: ${reason}\nTo investigate, run: ${commandOf({ Kind: 'explain', Service: name })}`,
  },
  'restart-without-replicas': {
    kind: 'invalid',
    message: ({ names }: { names: string }) =>
      `${names}: there are no replicas to restart; start a service with "${COMMAND.scale}", or a scheduled job with "${COMMAND.cronRun}"; to repeat another job, name it`,
  },
  'scale-argument-invalid': {
    kind: 'invalid',
    message: ({ text }: { text: string }) => `invalid argument "${text}"; use SERVICE=COUNT, such as web=3`,
  },
  'scale-mode-invalid': {
    kind: 'invalid',
    message: ({ name, mode }: { name: string; mode: string }) =>
      `${name} has the mode ${mode}, and only replicated services can be scaled; nothing was changed`,
  },
  'format-invalid': {
    kind: 'invalid',
    message: ({ reason, fields }: { reason: string; fields: string }) =>
      `invalid --format: ${reason}; the fields are ${fields}`,
  },
  'logs-interrupted': {
    kind: 'unavailable',
    message: ({ lastTime }: { lastTime: string | undefined }) =>
      `lost the connection to the manager, so the output is incomplete; run the command again${lastTime === undefined ? '' : ` with --since ${lastTime}`}`,
  },
  'explain-name-invalid': {
    kind: 'invalid',
    message: ({ name }: { name: string }) => `${JSON.stringify(name)} is not a valid service name or task ID`,
  },
  'target-unknown': {
    kind: 'notFound',
    message: ({ name }: { name: string }) =>
      `no service or task is named ${JSON.stringify(name)}; to list the services, run: ${commandOf({ Kind: 'list-services' })}`,
  },
});

declare module '../../base/index.ts' {
  interface ErrorCodes {
    everydayCli: CodeOf<typeof everydayCliError>;
  }
}
