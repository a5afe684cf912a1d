// Brings the renewal of a certificate forward if its CA asks for that, as it does before it revokes one.
import type { Instant } from '../../../base/index.ts';
import {
  certificateId,
  clockOffsetMs,
  type HostCertificate,
  isRehearsal,
  labelValue,
  parseInstant,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import type { LeaderJob } from '../../runtime/leader-job.ts';
import { desiredCertificate } from './certificate-sources.ts';
import { asRead } from './certificate-writes.ts';

const HOUR_MS = 3_600_000;
/** Let's Encrypt asks clients to check this often. */
const CHECK_INTERVAL_MS = 6 * HOUR_MS;
/** A CA that wants every certificate renewed at once gets at most one order in this time. */
const FIRST_CHECK_MS = 3 * HOUR_MS;
const MAX_SPREAD_MS = 48 * HOUR_MS;

export interface RenewalQuery {
  readonly directoryUrl: string;
  readonly trustedRoots?: string;
  /** The certificate and its intermediates in PEM format. */
  readonly chain: string;
}

/** Both are wall-clock times. */
export interface RenewalWindow {
  readonly start: Instant;
  readonly end: Instant;
}

export type FetchRenewalWindow = (query: RenewalQuery, signal: AbortSignal) => Promise<RenewalWindow | undefined>;

/** It stores no failure, because the certificate is then still renewed at its usual time. */
export function renewalInformationJob(
  fetchWindow: FetchRenewalWindow,
  hostKeys: Pick<LeaderJob, 'keys' | 'changedKeys'>,
): LeaderJob<RenewalQuery, RenewalWindow | undefined> {
  return {
    name: 'acme-renewal-information',
    timeoutMs: 60_000,
    backoff: { initialMs: 10 * 60_000, maxMs: CHECK_INTERVAL_MS },
    concurrency: 2,
    ...hostKeys,
    input: (view, host) => {
      const certificate = acmeCertificateOf(view, host);
      if (certificate === undefined || isRehearsal(view)) return undefined;
      const trustedRoots = labelValue(view.cluster()?.Spec ?? {}, 'ruche.ingress.acme-ca');
      const query = { directoryUrl: certificate.Spec.Origin, chain: certificate.Internal.Chain };
      return trustedRoots === undefined ? query : { ...query, trustedRoots };
    },
    dueAt: (view, host, lastSuccessAt) => {
      if (lastSuccessAt !== undefined) return lastSuccessAt + CHECK_INTERVAL_MS;
      const storedAt = parseInstant(acmeCertificateOf(view, host)?.UpdatedAt ?? '') ?? 0;
      return storedAt - clockOffsetMs(view) + FIRST_CHECK_MS;
    },
    perform: fetchWindow,
    record: (view, host, outcome, { random }) => {
      const stored = acmeCertificateOf(view, host);
      const window = outcome.kind === 'succeeded' ? outcome.result : undefined;
      if (stored === undefined || window === undefined || stored.Spec.RenewAt <= window.end) return undefined;
      // A random time spreads the CA's load.
      const RenewAt = window.end - random.below(Math.min(window.end - window.start, MAX_SPREAD_MS));
      const object = { ...stored, Spec: { ...stored.Spec, RenewAt } };
      return {
        preconditions: [asRead(view, 'certificate', stored.ID)],
        changes: [{ kind: 'put', table: 'certificate', object, newVersion: true }],
      };
    },
  };
}

function acmeCertificateOf(view: View, host: string): HostCertificate | undefined {
  const desired = desiredCertificate(view, host);
  const isCurrent = desired?.source === 'acme' && desired.current !== undefined;
  return isCurrent ? view.get('certificate', certificateId(host)) : undefined;
}
