import { type CodeOf, defineErrors, messageOf } from '../../base/index.ts';
import { COMMAND, commandOf, quoteCommand } from '../../model/index.ts';

export const applicationCliError = defineErrors({
  'object-unknown': {
    kind: 'notFound',
    message: ({ kind, name }: { kind: 'config' | 'network' | 'secret'; name: string }) =>
      `there is no ${kind} named ${name}; to list them, run: ${COMMAND[`${kind}Ls`]}`,
  },
  'recipe-unknown': {
    kind: 'notFound',
    message: ({ name }: { name: string }) =>
      `there is no recipe named ${name}; to list the recipes, run: ${COMMAND.recipeLs}`,
  },
  'recipe-not-updatable': {
    kind: 'invalid',
    message: ({ directory, reason }: { directory: string; reason: string }) => `cannot update ${directory}: ${reason}`,
  },
  'dns-zone-failing': {
    kind: 'unavailable',
    message: ({ reasons }: { reasons: readonly string[] }) =>
      ['the zone is enabled, but not all of its name servers run:', ...reasons].join('\n  '),
  },
  'dns-zone-missing': {
    kind: 'invalid',
    message: () => '--dns-servers needs a zone: add --dns-zone ZONE',
  },
  'floating-address-failing': {
    kind: 'unavailable',
    message: ({ reasons }: { reasons: readonly string[] }) =>
      [
        'the floating address does not work. The nodes keep trying until you pass --no-floating-address:',
        ...reasons,
      ].join('\n  '),
  },
  'floating-address-split': {
    kind: 'unavailable',
    message: ({ reasons }: { reasons: readonly string[] }) =>
      ['the floating address was not kept, because the nodes could not elect one holder:', ...reasons].join('\n  '),
  },
  'ingress-renewal-failed': {
    kind: 'unavailable',
    message: ({ host, reason }: { host: string; reason: string }) => `${host} has no new certificate: ${reason}`,
  },
  'ingress-option-incomplete': {
    kind: 'invalid',
    message: ({ option, missing }: { option: string; missing: string }) =>
      `${option} needs ${missing} in the same command`,
  },
  'error-page-invalid': {
    kind: 'invalid',
    message: ({ file, expected }: { file: string; expected: string }) => `${file} must be ${expected}`,
  },
  'ingress-ca-missing': {
    kind: 'notFound',
    message: () => `the cluster has no internal CA yet; it is created by: ${commandOf({ Kind: 'enable-ingress' })}`,
  },
  'env-copy-refused': {
    kind: 'invalid',
    message: ({ source, reason }: { source: string; reason: string }) =>
      `nothing was copied from ${source}, because ${reason}`,
  },
  'run-unknown': {
    kind: 'invalid',
    message: ({ service }: { service: string }) =>
      `no such run is kept; see ${quoteCommand({ Kind: 'list-runs', Service: service })}`,
  },
  'run-without-tasks': {
    kind: 'invalid',
    message: ({ number }: { number: number }) =>
      `run ${number} has no tasks, or they were removed with their logs; to keep more, use "${COMMAND.dockerSwarmUpdate} --task-history-limit"`,
  },
  'registry-invalid': {
    kind: 'invalid',
    message: ({ address }: { address: string }) =>
      `"${address}" is not a registry; write it as in an image name, such as ghcr.io or registry.example.com:5000`,
  },
  'upload-needs-archive': {
    kind: 'invalid',
    message: () => `name an archive, or pipe one in: ${COMMAND.dockerSave} IMAGE | ${COMMAND.imageUpload}`,
  },
  'upload-interrupted': { kind: 'unavailable', message: () => 'the upload was interrupted; repeat it to continue' },
  'upload-needs-name': {
    kind: 'invalid',
    message: ({ id }: { id: string }) => `image ${id} has no name in the archive; give it one with --tag`,
  },
  'rotation-unknown': {
    kind: 'unavailable',
    message: ({ cause }: { cause: unknown }) =>
      `the result of the rotation is unknown (${messageOf(cause)}); it is safe to repeat the command with the same content`,
  },
  'env-deploy-missing': { kind: 'invalid', message: () => '--yes, --detach and --trust need --deploy' },
  'env-value-unexpected': { kind: 'invalid', message: () => 'give only the names of the variables, without values' },
  'env-values-missing': {
    kind: 'invalid',
    message: () => 'write NAME=VALUE; only one variable can take its value from the standard input',
  },
  'env-value-not-text': {
    kind: 'invalid',
    message: ({ name }: { name: string }) =>
      `nothing was changed, because the value of ${name} is not UTF-8 text; encode it with base64, or use a secret with "file"`,
  },
  'env-value-empty': {
    kind: 'invalid',
    message: ({ name }: { name: string }) =>
      `nothing was changed, because the input is empty; for an empty value, write ${name}=`,
  },
  'env-file-empty': { kind: 'invalid', message: () => 'nothing was changed, because the input has no variables' },
  'forward-ports-invalid': {
    kind: 'invalid',
    message: ({ text }: { text: string }) =>
      `invalid ports "${text}"; use LOCAL:REMOTE with TCP ports from 1 to 65535, such as 8080:80`,
  },
  'forward-listen-failed': {
    kind: 'conflict',
    message: ({ local, cause, remote }: { local: number; cause: unknown; remote: number }) =>
      `cannot listen on port ${local} (${messageOf(cause)}); choose another local port, or use :${remote} for a free one`,
  },
});

declare module '../../base/index.ts' {
  interface ErrorCodes {
    applicationCli: CodeOf<typeof applicationCliError>;
  }
}
