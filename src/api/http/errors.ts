import { type CodeOf, defineErrors, RucheError } from '../../base/index.ts';
import { COMMAND, type Explanation } from '../../model/index.ts';
import type { Denial } from './exchange.ts';

type Rotated = { rotatedAt: string | undefined };

/** The advice has no fingerprint, because the holder of a leaked CA key could send the same text with their own. */
function loginAdvice(action: string, rotatedAt: string | undefined): string {
  if (rotatedAt === undefined) return `to ${action}, run: ${COMMAND.login} URL`;
  return `the endpoint's CA was rotated at ${rotatedAt}, which ended all earlier logins; to ${action}, ask an administrator for the "${COMMAND.login}" command that "${COMMAND.endpointStatus}" prints`;
}

/** Errors of authentication, authorization and user management. They never contain a credential. */
export const accessError = defineErrors({
  'login-required': {
    kind: 'unauthorized',
    message: ({ rotatedAt }: Rotated) => `authentication is required; ${loginAdvice('log in', rotatedAt)}`,
  },
  'credential-invalid': {
    kind: 'unauthorized',
    message: ({ rotatedAt }: Rotated) =>
      `the credential is unknown, expired or revoked; ${loginAdvice('log in again', rotatedAt)}`,
  },
  'bearer-token-invalid': {
    kind: 'unauthorized',
    message: () =>
      `the token is unknown, expired or revoked; create another with "${COMMAND.tokenCreate}", or rerun a CI job that logs in with an ID token`,
  },
  'login-failed': { kind: 'unauthorized', message: () => 'the user name or the password is incorrect' },
  'login-rate-limited': {
    kind: 'unauthorized',
    message: ({ waitMs }: { waitMs: number }) => `too many failed logins; try again in ${Math.ceil(waitMs / 1_000)} s`,
  },
  'sso-failed': {
    kind: 'unauthorized',
    message: ({ reason }: { reason: string }) => `single sign-on failed: ${reason}`,
  },
  'job-login-failed': {
    kind: 'unauthorized',
    message: ({ reason }: { reason: string }) => `the job's ID token was refused: ${reason}`,
  },
  'sso-provider-unavailable': {
    kind: 'unavailable',
    message: ({ issuer, reason }: { issuer: string; reason: string }) =>
      `cannot read the OpenID configuration of ${issuer} (${reason}); check that the managers can reach and trust it`,
  },
  'access-denied': { kind: 'forbidden', message: ({ reason }: { reason: string }) => `permission denied: ${reason}` },
  /** The message is the same as for an object that does not exist. */
  'object-hidden': {
    kind: 'notFound',
    message: ({ object, id }: { object: string; id: string }) => {
      if (object === 'volume') return `get ${id}: no such volume`;
      return object === 'container' || object === 'image' ? `No such ${object}: ${id}` : `${object} ${id} not found`;
    },
  },
  'access-unconfirmed': {
    kind: 'unavailable',
    message: () =>
      "this manager has no leader and may have missed a revocation, so users can only read the cluster's state, and no logs or history; use another manager, or run the command as root on this server",
  },
  'viewer-no-manager': {
    kind: 'unavailable',
    message: ({ reason }: { reason: string }) => `the read-only socket cannot reach a manager (${reason})`,
  },
  'access-request-invalid': { kind: 'invalid', message: ({ reason }: { reason: string }) => reason },
  'user-name-taken': { kind: 'conflict', message: ({ name }: { name: string }) => `user ${name} already exists` },
});

export const denied = (reason: Explanation) => accessError('access-denied', { reason });
export const invalid = (reason: Explanation) => accessError('access-request-invalid', { reason });

/** Returns the denial that an error stands for, or `undefined` if it has another cause. */
export function denialOf(error: unknown): Denial | undefined {
  if (error instanceof RucheError && error.code === 'origin-forbidden')
    return { stage: 'authorization', reason: 'the request comes from another origin' };
  if (!(error instanceof RucheError && error.code in accessError.definitions)) return undefined;
  const { code, kind, message: reason, params } = error;
  if (kind === 'unauthorized') return { stage: 'authentication', reason };
  if (code === 'object-hidden')
    return { stage: 'authorization', reason: `the ${params.object} is not in the user's stacks` };
  return kind === 'forbidden' || code === 'access-unconfirmed' ? { stage: 'authorization', reason } : undefined;
}

declare module '../../base/index.ts' {
  interface ErrorCodes {
    access: CodeOf<typeof accessError>;
  }
}
