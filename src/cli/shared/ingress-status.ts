/** The status of the ingress, for `ruche ingress` and for a deployment that enables it. */
import { setTimeout as delay } from 'node:timers/promises';
import { type DaemonAddress, fetchApi } from '../../client/index.ts';
import { type IngressStatus, v1 } from '../../contract/index.ts';
import { LETS_ENCRYPT_DIRECTORY } from '../../model/index.ts';
import { cliError } from './errors.ts';
import { printable } from './output.ts';

export const START_TIMEOUT_MS = 30_000;
export const POLL_MS = 200;

/** A node can take this long to try again after a failure, so an earlier problem may be outdated. */
const RETRY_TIMEOUT_MS = 10_000;

export const readStatus = (daemon: DaemonAddress) => fetchApi(daemon, v1('GET /ingress'));

/** @throws {RucheError} `ingress-not-running` unless the proxy starts on all ingress nodes that are up. */
export async function waitForProxies(daemon: DaemonAddress): Promise<IngressStatus> {
  const startedAt = performance.now();
  for (;;) {
    const status = await readStatus(daemon);
    const pending = status.Nodes.filter(({ State }) => State === 'starting' || State === 'failing');
    if (status.Problem === undefined && pending.length === 0 && status.CACertificate !== undefined) return status;
    const hasFailed = pending.length > 0 && pending.every(({ State }) => State === 'failing');
    const timeoutMs = hasFailed ? RETRY_TIMEOUT_MS : START_TIMEOUT_MS;
    if (status.Problem !== undefined || performance.now() - startedAt > timeoutMs) {
      const ofNodes = pending.map(({ Name, Problem = 'the proxy has not started yet' }) => `${Name}: ${Problem}`);
      const reasons = status.Problem === undefined ? ofNodes : [status.Problem];
      if (reasons.length === 0) reasons.push('the internal CA has not been created yet');
      throw cliError('ingress-not-running', { reasons: reasons.map(printable) });
    }
    await delay(POLL_MS);
  }
}

/** Says where certificates come from, and what the user agrees to by that. */
export function describeCertificateSource(status: IngressStatus): string {
  const terms = status.DefaultTLS === 'acme' ? ' Ordering one accepts the terms of that CA.' : '';
  return `${describeDefaultTls(status)}.${terms}`;
}

export function describeDefaultTls({ DefaultTLS, ACMEDirectory }: IngressStatus): string {
  const acme = ACMEDirectory === LETS_ENCRYPT_DIRECTORY ? "Let's Encrypt" : ACMEDirectory;
  return `By default, certificates come from ${DefaultTLS === 'acme' ? acme : 'the internal CA'}`;
}
