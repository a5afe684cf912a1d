import { type CodeOf, defineErrors, messageOf } from '../../base/index.ts';
import { COMMAND, commandOf, quoteCommand } from '../../model/index.ts';

export const accessCliError = defineErrors({
  'login-name-unverified': {
    kind: 'invalid',
    message: ({ cause }: { cause: unknown }) =>
      `cannot verify the endpoint's certificate (${messageOf(cause)}); an administrator can add this name with: ${COMMAND.endpointEnable} --name`,
  },
  'login-ca-unverified': {
    kind: 'invalid',
    message: ({ cause }: { cause: unknown }) =>
      `cannot verify the endpoint's certificate (${messageOf(cause)}); name its CA with --ca-file`,
  },
  'endpoint-key-pair-incomplete': { kind: 'invalid', message: () => '--cert and --key must be used together' },
  'endpoint-not-served': {
    kind: 'unavailable',
    message: ({ reason }: { reason: string }) =>
      `this manager cannot serve the endpoint (${reason}); free the port, or run: ${COMMAND.endpointEnable} --port PORT`,
  },
  'context-of-other-cluster': {
    kind: 'conflict',
    message: ({ name }: { name: string }) =>
      `the docker context "${name}" belongs to another cluster; choose another name with --name`,
  },
  'grant-limited-to-previews': {
    kind: 'invalid',
    message: ({ stack }: { stack: string }) =>
      `the present grant covers only the previews of ${stack}; add --previews-only to change it, or revoke it first to give access to the stack itself`,
  },
  'grant-not-held': {
    kind: 'notFound',
    message: ({ grants }: { grants: string }) => `there is no such grant; the current grants are: ${grants}`,
  },
  'login-address-invalid': {
    kind: 'invalid',
    message: ({ address }: { address: string }) => `invalid endpoint "${address}"; use https://HOST:PORT`,
  },
  'login-fingerprint-unusable': {
    kind: 'invalid',
    message: () => "the endpoint does not use the cluster's CA; omit --fingerprint, or use --ca-file",
  },
  'login-fingerprint-differs': {
    kind: 'invalid',
    message: ({ advice }: { advice: string }) => `the endpoint has another fingerprint; ${advice}`,
  },
  'login-ca-changed': {
    kind: 'conflict',
    message: ({ context }: { context: string }) =>
      `the context "${context}" trusts another CA; if the CA was rotated, pass the --fingerprint that an administrator prints with ${quoteCommand({ Kind: 'inspect-endpoint' })}, and for a second cluster, use --name`,
  },
  'logout-with-token': {
    kind: 'invalid',
    message: () =>
      `a token needs no logout; to revoke the token, run "${COMMAND.tokenRm}", and to end a login, name it with --context`,
  },
  'trust-claim-invalid': {
    kind: 'invalid',
    message: ({ text }: { text: string }) => `invalid claim "${text}"; write NAME=VALUE, as in repository_id=1234`,
  },
  'trust-repository-unknown': {
    kind: 'invalid',
    message: ({ path, reason }: { path: string; reason: string }) =>
      `cannot look up the ID of ${path} (${reason}); to go without the lookup, pass --repository-id`,
  },
  'trust-rule-invalid': { kind: 'invalid', message: ({ reason }: { reason: string }) => reason },
  'trust-rule-missing': {
    kind: 'invalid',
    message: ({ name }: { name: string }) =>
      `${name} is an ordinary user; to list the trust rules, run: ${commandOf({ Kind: 'list-trust-rules' })}`,
  },
  'token-stack-repeated': {
    kind: 'invalid',
    message: () => 'a token can be limited to only one stack; for several, create a user with a grant for each',
  },
  'login-canceled': { kind: 'invalid', message: () => 'the login was canceled' },
  'login-ca-file-outdated': {
    kind: 'invalid',
    message: ({ file }: { file: string }) =>
      `${file} does not contain the endpoint's current CA, which may have been rotated; use the --fingerprint that an administrator prints with: ${commandOf({ Kind: 'inspect-endpoint' })}`,
  },
  'login-browser-timeout': { kind: 'unavailable', message: () => 'the browser did not return in time; log in again' },
});

declare module '../../base/index.ts' {
  interface ErrorCodes {
    accessCli: CodeOf<typeof accessCliError>;
  }
}
