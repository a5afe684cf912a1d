/** Logs in with the ID token of a CI job, and renews the result while the command runs. See docs/design/logins.md#ci-jobs. */

import { createHmac } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import { messageOf } from '../base/index.ts';
import { COMMAND, v1 } from '../contract/index.ts';
import { fetchThroughProxy } from '../os/index.ts';
import type { DaemonAddress, RemoteAddress } from './address.ts';
import { fetchApi } from './api-client.ts';
import { clientError } from './errors.ts';
import { withFailover } from './failover.ts';

const ID_TOKEN_TIMEOUT_MS = 30_000;
/** A token is renewed after this share of its lifetime, which leaves the rest for further attempts. */
const RENEWAL_SHARE = 1 / 3;
/** A failed renewal is repeated after this share of the lifetime. */
const RETRY_SHARE = 1 / 20;

/** The means by which a job proves who it is. */
export interface JobIdentity {
  /** The environment variable that has selected it. */
  readonly variable: string;
  /** The secret of the API token. All commands of a job derive the same one, so a job has one token however many it runs. */
  readonly token: string;
  readonly getIdToken: () => Promise<string>;
}

/**
 * Returns the identity that `RUCHE_ID_TOKEN` or `RUCHE_AUDIENCE` selects. GitLab puts an ID token into the first. GitHub and
 * Forgejo issue one on request. The audience never comes from the server, which could otherwise obtain tokens for other services.
 *
 * @throws {RucheError} If the audience is invalid, or if the job cannot request ID tokens.
 */
export function jobIdentity(env: Readonly<Record<string, string | undefined>>): JobIdentity | undefined {
  const idToken = env.RUCHE_ID_TOKEN?.trim();
  if (idToken) return { variable: 'RUCHE_ID_TOKEN', token: deriveToken(idToken, ''), getIdToken: async () => idToken };
  const audience = env.RUCHE_AUDIENCE?.trim();
  if (!audience) return undefined;
  if (!audience.startsWith('ruche:'))
    throw clientError('token-variable-invalid', {
      name: 'RUCHE_AUDIENCE',
      expected: `an audience that "${COMMAND.ssoTrustLs}" prints`,
    });
  const url = URL.parse(env.ACTIONS_ID_TOKEN_REQUEST_URL ?? '');
  const requestToken = env.ACTIONS_ID_TOKEN_REQUEST_TOKEN;
  if (url === null || !requestToken) throw clientError('id-token-not-offered');
  url.searchParams.set('audience', audience);
  return {
    variable: 'RUCHE_AUDIENCE',
    token: deriveToken(requestToken, audience),
    getIdToken: () => requestIdToken(url, requestToken),
  };
}

/** Whoever has the job's secret can log in anyway, and the result does not reveal that secret to the cluster. */
function deriveToken(jobSecret: string, audience: string): string {
  return `ruche_${createHmac('sha256', jobSecret).update(`ruche job token ${audience}`).digest('base64url')}`;
}

async function requestIdToken(url: URL, requestToken: string): Promise<string> {
  const unavailable = (reason: string) => clientError('id-token-unavailable', { reason });
  const options = {
    headers: { authorization: `Bearer ${requestToken}` },
    signal: AbortSignal.timeout(ID_TOKEN_TIMEOUT_MS),
  };
  const response = await fetchThroughProxy(url, options).catch((error: Error) => {
    throw unavailable(messageOf(error.cause ?? error));
  });
  if (!response.ok) throw unavailable(`it responded with status ${response.status}`);
  // The error of the parser would quote the response.
  const body: unknown = await response.json().catch(() => undefined);
  if (body instanceof Object && 'value' in body && typeof body.value === 'string') return body.value;
  throw unavailable('its response has no token');
}

/**
 * Exchanges a job's ID token for an API token, and returns an address with that token and with failover. The token is renewed until
 * the process exits, because a manager ends the open requests of an expired one, such as a build.
 *
 * @param address Its server is verified before it gets the ID token.
 * @param report Receives a sentence when the manager changes, when the renewal starts to fail, and when it works again.
 */
export async function loginAsJob(
  address: RemoteAddress,
  job: JobIdentity,
  report: (notice: string) => void,
): Promise<DaemonAddress> {
  const anonymous = withFailover({ ...address, isAnonymous: true }, () => undefined);
  const lifetimeMs = await exchange(anonymous, job);
  // The renewals share the command's failover, which learns the addresses of all managers.
  const daemon = withFailover({ ...address, token: job.token }, report);
  void keepRenewing(daemon, job, lifetimeMs, report);
  return daemon;
}

/** Returns the lifetime of the token in milliseconds. */
async function exchange(daemon: DaemonAddress, job: JobIdentity): Promise<number> {
  const body = { IDToken: await job.getIdToken(), Token: job.token };
  const { TTLSeconds } = await fetchApi(daemon, v1('POST /login/ci', { body }), { isRepeatable: true });
  return TTLSeconds * 1_000;
}

/** Never settles, and does not keep the process alive between its requests. */
async function keepRenewing(
  daemon: DaemonAddress,
  job: JobIdentity,
  firstLifetimeMs: number,
  report: (notice: string) => void,
): Promise<never> {
  let lifetimeMs = firstLifetimeMs;
  let isFailing = false;
  while (true) {
    await delay(lifetimeMs * (isFailing ? RETRY_SHARE : RENEWAL_SHARE), undefined, { ref: false });
    try {
      lifetimeMs = await exchange(daemon, job);
      if (isFailing) report("The job's token was renewed.");
      isFailing = false;
    } catch (error) {
      if (!isFailing)
        report(`Warning: cannot renew the job's token, so this command will fail when it expires: ${messageOf(error)}`);
      isFailing = true;
    }
  }
}
