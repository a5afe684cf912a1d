import { type CodeOf, defineErrors, messageOf } from '../base/index.ts';
import { COMMAND, commandOf, quoteCommand } from '../contract/index.ts';

/** Without a login, commands use the local socket. It does not exist on a workstation. */
function adviceForUnreachable(cause: unknown): string {
  const isSocketMissing = cause instanceof Error && 'code' in cause && cause.code === 'ENOENT';
  return isSocketMissing
    ? `on a server, check that it is running. On your own machine, run "${COMMAND.login} SERVER", or "${COMMAND.clusterCreate} SERVER..." if you have no cluster yet`
    : 'check that it is running, or select another daemon with --host';
}

export const clientError = defineErrors({
  'daemon-unreachable': {
    kind: 'unavailable',
    message: ({ address, cause, mayHaveRun }: { address: string; cause: unknown; mayHaveRun?: boolean }) =>
      mayHaveRun
        ? `lost the connection to the manager at ${address} (${messageOf(cause)}); the request may have taken effect, so check before you repeat it`
        : `cannot reach the daemon at ${address} (${messageOf(cause)}); ${adviceForUnreachable(cause)}`,
  },
  'socket-denied': {
    kind: 'forbidden',
    message: ({ path, group }: { path: string; group: string }) =>
      `you may not use the socket ${path}; use sudo, or join the group ${group} and log in again: sudo usermod -aG ${group} $USER. That group has root access to the cluster`,
  },
  /** No request was sent. */
  'managers-unreachable': {
    kind: 'unavailable',
    message: ({ reasons }: { reasons: readonly string[] }) =>
      `cannot reach any manager (${reasons.join('; ')}); check your network, and that the managers are running`,
  },
  'manager-unusable': { kind: 'unavailable', message: () => 'the manager stopped responding, or has no leader' },
  'token-variable-missing': {
    kind: 'invalid',
    message: ({ missing, present }: { missing: string; present: string }) =>
      `${present} is set, but ${missing} is empty; set both, or neither`,
  },
  'credential-variable-missing': {
    kind: 'invalid',
    message: () =>
      'RUCHE_URL is set, but RUCHE_TOKEN is empty; set it, or let a CI job log in with RUCHE_AUDIENCE or RUCHE_ID_TOKEN',
  },
  'credential-variables-conflict': {
    kind: 'invalid',
    message: ({ other }: { other: string }) => `both RUCHE_TOKEN and ${other} are set; unset one of them`,
  },
  'id-token-not-offered': {
    kind: 'invalid',
    message: () =>
      'RUCHE_AUDIENCE is set, but this job cannot get an ID token; on GitHub, give it "permissions: id-token: write", on Forgejo "enable-openid-connect: true", and on GitLab an entry RUCHE_ID_TOKEN in id_tokens. Pull requests from forks get no ID token',
  },
  'id-token-unavailable': {
    kind: 'unavailable',
    message: ({ reason }: { reason: string }) =>
      `cannot get an ID token from the CI system (${reason}); run the job again`,
  },
  'token-variable-invalid': {
    kind: 'invalid',
    message: ({ name, expected }: { name: string; expected: string }) => `${name} is invalid; it must be ${expected}`,
  },
  'endpoint-unrecognized': {
    kind: 'unavailable',
    message: ({ host, reason }: { host: string; reason: string }) =>
      `${host} does not respond like the endpoint of a Ruche manager (${reason}); use an address that "${COMMAND.endpointStatus}" prints`,
  },
  'response-too-large': {
    kind: 'unavailable',
    message: ({ maxBytes }: { maxBytes: number }) => `its response has more than ${maxBytes} bytes`,
  },
  'fingerprint-unusable': {
    kind: 'invalid',
    message: ({ host }: { host: string }) =>
      `the endpoint at ${host} does not use the cluster's CA, so the token was not sent; unset RUCHE_FINGERPRINT, and name a private CA with NODE_EXTRA_CA_CERTS`,
  },
  'fingerprint-differs': {
    kind: 'invalid',
    message: ({ host }: { host: string }) =>
      `the endpoint at ${host} does not match RUCHE_FINGERPRINT, so the token was not sent; an administrator can print the correct value with: ${commandOf({ Kind: 'inspect-endpoint' })}`,
  },
  'token-server-unverified': {
    kind: 'invalid',
    message: ({ address, cause }: { address: string; cause: unknown }) =>
      `cannot verify the certificate of ${address} (${messageOf(cause)}), so the token was not sent; set RUCHE_FINGERPRINT to the value that "${COMMAND.endpointStatus}" prints`,
  },
  'daemon-ca-unknown': {
    kind: 'unavailable',
    message: ({ address, cause }: { address: string; cause: unknown }) =>
      `cannot reach the daemon at ${address} (${messageOf(cause)}); if its CA was rotated, ask an administrator for the "${COMMAND.login}" command that "${COMMAND.endpointStatus}" prints`,
  },
  'daemon-request-timeout': {
    kind: 'unavailable',
    message: ({ timeoutMs }: { timeoutMs: number }) => `timed out after ${timeoutMs / 1000} s`,
  },
  /** The daemon responded with an error status. The API has no error codes, so callers branch on `status`. */
  'daemon-rejected': { kind: 'internal', message: ({ text }: { text: string; status: number }) => text },
  'daemon-too-old': {
    kind: 'conflict',
    message: ({ address }: { address: string }) =>
      `the daemon at ${address} is too old for this command; upgrade the cluster with ${quoteCommand({ Kind: 'upgrade-cluster' })}`,
  },
  /** The daemon reported a failure within a response that had started well. */
  'daemon-stream-failed': { kind: 'internal', message: ({ text }: { text: string }) => text },
  'output-incomplete': {
    kind: 'unavailable',
    message: () => "lost the connection to the task's node, so the output is incomplete",
  },
  'download-incomplete': {
    kind: 'unavailable',
    message: ({ file }: { file: string; cause: unknown }) =>
      `the download was cut off, so ${file} was not written; check the cluster with ${quoteCommand({ Kind: 'show-status' })}, and try again`,
  },
  'manager-silent': { kind: 'unavailable', message: () => 'the manager stopped responding' },
  'feed-closed': { kind: 'unavailable', message: () => 'the manager closed the connection' },
  'ssh-connection-failed': { kind: 'unavailable', message: ({ reason }: { reason: string }) => reason },
  'context-unknown': {
    kind: 'notFound',
    message: ({ name }: { name: string }) =>
      `the docker context "${name}" does not exist; to list the contexts, run: ${COMMAND.dockerContextLs}`,
  },
  'daemon-address-has-password': {
    kind: 'invalid',
    message: () => 'a daemon address cannot contain a password; use an SSH key or a certificate',
  },
  'daemon-address-invalid': {
    kind: 'invalid',
    message: ({ host }: { host: string }) =>
      `invalid daemon address "${host}"; use unix:///PATH, tcp://HOST:PORT or ssh://USER@HOST`,
  },
  'docker-config-unreadable': {
    kind: 'invalid',
    message: ({ file, cause }: { file: string; cause: unknown }) =>
      `cannot read ${file} (${messageOf(cause)}); repair it, or select a daemon with --host`,
  },
  'context-name-invalid': {
    kind: 'invalid',
    message: ({ name }: { name: string }) => `"${name}" is not a valid context name; choose another with --name`,
  },
  'context-name-taken': {
    kind: 'conflict',
    message: ({ name }: { name: string }) =>
      `the docker context "${name}" already exists; choose another name with --name`,
  },
});

declare module '../base/index.ts' {
  interface ErrorCodes {
    client: CodeOf<typeof clientError>;
  }
}
