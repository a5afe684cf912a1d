import { type CodeOf, defineErrors, messageOf } from '../../base/index.ts';
import { COMMAND, commandOf } from '../../model/index.ts';

export const cliError = defineErrors({
  'option-path-missing': {
    kind: 'invalid',
    message: ({ option, value }: { option: string; value: string }) =>
      `${option} needs a path, but ${value} looks like an option; if that is the path, write ./${value}`,
  },
  'project-missing': {
    kind: 'invalid',
    message: ({ what }: { what: string }) => `name ${what}, or run this command in the directory of a Compose project`,
  },
  'project-unreadable': {
    kind: 'invalid',
    message: ({ cause }: { cause: unknown }) => `the project in this directory cannot be read: ${messageOf(cause)}`,
  },
  'service-unknown': {
    kind: 'notFound',
    message: ({ name }: { name: string }) =>
      `service ${name} not found; to list the services, run: ${commandOf({ Kind: 'list-services' })}`,
  },
  'stack-without-services': {
    kind: 'notFound',
    message: ({ stack }: { stack: string }) =>
      `the stack ${stack} has no services on this cluster; deploy it, or put its name under "name:" in the Compose file, or pass --stack with a name from: ${commandOf({ Kind: 'list-stacks' })}`,
  },
  'preview-name-invalid': {
    kind: 'invalid',
    message: ({ name, parent, maxLength }: { name: string; parent: string; maxLength: number }) =>
      `"${name}" cannot name a preview of ${parent}; use up to ${maxLength} lowercase letters, digits and single hyphens, such as pr-12`,
  },
  'ingress-not-running': {
    kind: 'unavailable',
    message: ({ reasons }: { reasons: readonly string[] }) =>
      `the ingress is enabled, but it does not work everywhere yet:\n  ${reasons.join('\n  ')}\nThe nodes keep trying. To follow them, run: ${commandOf({ Kind: 'inspect-ingress' })}`,
  },
  'input-too-large': {
    kind: 'invalid',
    message: ({ name, maxBytes }: { name: string; maxBytes: number }) =>
      `${name} is too large; the limit is ${maxBytes} bytes`,
  },
  'input-file-missing': {
    kind: 'notFound',
    message: ({ what, file }: { what: string; file: string }) => `the ${what} ${file} does not exist; check the path`,
  },
  'input-file-unreadable': {
    kind: 'invalid',
    message: ({ what, file, cause }: { what: string; file: string; cause: unknown }) =>
      `the ${what} ${file} cannot be read (${messageOf(cause)})`,
  },
  'duration-flag-invalid': {
    kind: 'invalid',
    message: ({ option, value }: { option: string; value: string }) =>
      `invalid ${option} "${value}"; use a duration such as 12h or 90d`,
  },
  'command-needs-node': {
    kind: 'invalid',
    message: ({ name }: { name: string }) =>
      `"ruche ${name}" is not part of the client package; run it on a Linux machine that has the server package`,
  },
  'cluster-not-selected': {
    kind: 'invalid',
    message: () =>
      `no cluster is selected; run "${COMMAND.clusterCreate} USER@HOST" or "${COMMAND.login} URL", select a login with DOCKER_CONTEXT, or set RUCHE_URL and RUCHE_TOKEN`,
  },
  'project-on-other-drive': {
    kind: 'invalid',
    message: ({ path }: { path: string }) => `${path} is on another drive; run the command from that drive`,
  },
  'watch-failed': {
    kind: 'unavailable',
    message: ({ operation, cause }: { operation: string; cause: unknown }) =>
      `the result of the ${operation} is unknown (${messageOf(cause)}); the cluster continues it`,
  },
  'prompt-needs-terminal': {
    kind: 'invalid',
    message: ({ option }: { option: string }) => `the standard input is not a terminal; use ${option}`,
  },
  'upload-not-accepted': {
    kind: 'unavailable',
    message: ({ name }: { name: string }) =>
      `the manager is still missing layers of ${name} that were sent; if a load balancer is in between, make it keep a client on one manager`,
  },
  'passwords-differ': { kind: 'invalid', message: () => 'the passwords differ' },
  'input-file-is-directory': {
    kind: 'invalid',
    message: ({ what, file }: { what: string; file: string }) => `the ${what} ${file} is a directory; specify a file`,
  },
  'dial-stdio-remote': {
    kind: 'invalid',
    message: () => 'the SSH host selects a remote daemon; add a socket path to the URL',
  },
  'change-declined': { kind: 'invalid', message: () => 'nothing was changed' },
  'stack-watch-failed': {
    kind: 'unavailable',
    message: ({ name, cause }: { name: string; cause: unknown }) =>
      `the result of the deployment is unknown (${messageOf(cause)}); the cluster continues it, and you can follow it with: ${commandOf({ Kind: 'follow-deployment', Stack: name })}`,
  },
});

declare module '../../base/index.ts' {
  interface ErrorCodes {
    cli: CodeOf<typeof cliError>;
  }
}
