import { type Instant, messageOf, sanitizeLine } from '../../../base/index.ts';
import {
  advise,
  type CertificateFailure,
  certificateFailureId,
  certificateId,
  clockOffsetMs,
  type Explanation,
  type HostCertificate,
  secretNameOf,
} from '../../../model/index.ts';
import type { Change, Precondition, Transaction, View } from '../../../store/index.ts';
import { controlError } from '../../errors.ts';
import { initialMeta } from '../../runtime/write-context.ts';
import { unchanged } from '../../runtime/writes.ts';
import { desiredCertificate } from './certificate-sources.ts';

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;

/** Let's Encrypt allows five failed validations of a name per hour. With these delays, there are at most four. */
const FIRST_RETRY_DELAYS_MS = [MINUTE_MS, 4 * MINUTE_MS, 16 * MINUTE_MS];

/** Let's Encrypt also blocks a name after about a thousand failures in a row, so attempts become rare after a day. */
const MAX_HOURLY_FAILURES = 24;
const LAST_RETRY_DELAY_MS = 6 * HOUR_MS;

/** The longest `Retry-After` that is honored. Let's Encrypt's longest limits cover a week. */
const MAX_RETRY_AFTER_MS = 7 * 24 * HOUR_MS;

const MAX_REASON_CHARACTERS = 1_000;

/** A certificate, followed by any intermediates, and its private key. Both are in PEM format. */
export interface KeyedCertificate {
  readonly certificate: string;
  readonly privateKey: string;
}

/** Returns the transaction that adds or replaces the certificate of a host name, and forgets its failures. */
export function storeCertificate(
  view: View,
  Spec: HostCertificate['Spec'],
  { certificate: Chain, privateKey: Key }: KeyedCertificate,
  now: Instant,
): Transaction {
  const ID = certificateId(Spec.Host);
  const object = { ID, ...initialMeta(view, now), Spec, Internal: { Revision: 0, Chain, Key } };
  const failure = removal(view, 'certificateFailure', certificateFailureId(Spec.Host, Spec.Source));
  return {
    preconditions: [asRead(view, 'certificate', ID), ...failure.preconditions],
    changes: [{ kind: 'put', table: 'certificate', object, newVersion: true }, ...failure.changes],
  };
}

/**
 * Returns the transaction that records a failed attempt and the time of the next one.
 *
 * @param error If it has a numeric property `retryAfterMs`, the next attempt waits at least that long.
 */
export function storeFailure(
  view: View,
  { Host, Source, Origin }: Pick<HostCertificate['Spec'], 'Host' | 'Source' | 'Origin'>,
  error: unknown,
  now: Instant,
): Transaction {
  const ID = certificateFailureId(Host, Source);
  const previous = view.get('certificateFailure', ID)?.Spec;
  const Failures = previous?.Origin === Origin ? previous.Failures + 1 : 1;
  const RetryAt = now + clockOffsetMs(view) + Math.max(retryDelayMs(Failures), requestedDelayMs(error));
  // The message can quote the CA, which in turn quotes whichever server the host name points to.
  const Reason = sanitizeLine(messageOf(error)).slice(0, MAX_REASON_CHARACTERS);
  const Spec = { Host, Origin, Reason, Failures, RetryAt };
  const object: CertificateFailure = { ID, ...initialMeta(view, now), Spec, Internal: { Revision: 0 } };
  return {
    preconditions: [asRead(view, 'certificateFailure', ID)],
    changes: [{ kind: 'put', table: 'certificateFailure', object, newVersion: true }],
  };
}

function retryDelayMs(failures: number): number {
  return FIRST_RETRY_DELAYS_MS[failures - 1] ?? (failures <= MAX_HOURLY_FAILURES ? HOUR_MS : LAST_RETRY_DELAY_MS);
}

function requestedDelayMs(error: unknown): number {
  const delayMs = error instanceof Error && 'retryAfterMs' in error ? Number(error.retryAfterMs) : 0;
  return delayMs > 0 ? Math.min(delayMs, MAX_RETRY_AFTER_MS) : 0;
}

/**
 * Returns the transaction that makes the leader get a new certificate for a host name now, regardless of any backoff.
 *
 * @throws {RucheError} `certificate-not-renewable`
 */
export function certificateRenewal(view: View, host: string, now: Instant): Transaction {
  const refuse = (reason: Explanation) => controlError('certificate-not-renewable', { host, reason });
  const source = desiredCertificate(view, host)?.source;
  if (source === undefined)
    throw refuse(advise`no route with TLS has this host name; see "${{ Kind: 'inspect-ingress' }}"`);
  if (secretNameOf(source) !== undefined) throw refuse('it comes from a secret; name a new secret in ruche.http.tls');
  const failure = removal(view, 'certificateFailure', certificateFailureId(host, source));
  const preconditions = [asRead(view, 'certificate', certificateId(host)), ...failure.preconditions];
  const stored = view.get('certificate', certificateId(host));
  if (stored === undefined) return { preconditions, changes: failure.changes };
  // A second of margin keeps the time in the past for managers whose clocks differ slightly.
  const object = { ...stored, Spec: { ...stored.Spec, RenewAt: now + clockOffsetMs(view) - 1_000 } };
  return {
    preconditions,
    changes: [{ kind: 'put', table: 'certificate', object, newVersion: true }, ...failure.changes],
  };
}

type Table = 'certificate' | 'certificateFailure';

/** Returns the writes that remove an object if it exists. */
export function removal(view: View, table: Table, id: string): { preconditions: Precondition[]; changes: Change[] } {
  if (view.get(table, id) === undefined) return { preconditions: [], changes: [] };
  return { preconditions: [asRead(view, table, id)], changes: [{ kind: 'remove', table, id }] };
}

/** Returns the precondition that an object stays as it is, or stays absent. */
export function asRead(view: View, table: Table | 'acmeAccount', id: string): Precondition {
  const object = view.get(table, id);
  return object === undefined ? { kind: 'absent', table, id } : unchanged(table, object);
}
