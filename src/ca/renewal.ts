import { backoffDelay, type Instant, type Random } from '../base/index.ts';
import type { NodeRole } from '../model/index.ts';
import type { CertificateInfo } from './certificate-info.ts';

/** As in Swarm, renewal occurs at a random fraction of the lifetime between these bounds, to spread the load. */
const MIN_RENEWAL_FRACTION = 0.5;
const MAX_RENEWAL_FRACTION = 0.8;
const RANDOM_RANGE = 2 ** 32;

/** The backoff after a failed renewal. Swarm's grows to one hour. */
const RENEWAL_BACKOFF = { initialMs: 5_000, maxMs: 5 * 60_000 };

/**
 * Picks the wall-clock time at which to renew a certificate, or `now` if that time has passed. Call it once per
 * certificate.
 *
 * The caller must poll the clock instead of setting one long timer, because clocks get adjusted and hosts get
 * suspended.
 */
export function renewalTime(
  { validFrom, validUntil }: Pick<CertificateInfo, 'validFrom' | 'validUntil'>,
  now: Instant,
  random: Random,
): Instant {
  const fraction =
    MIN_RENEWAL_FRACTION + (MAX_RENEWAL_FRACTION - MIN_RENEWAL_FRACTION) * (random.below(RANDOM_RANGE) / RANDOM_RANGE);
  return Math.max(now, Math.round(validFrom + fraction * (validUntil - validFrom)));
}

/** The inputs for deciding whether a node needs a new certificate. */
export interface RenewalState {
  readonly now: Instant;
  /** The result of `renewalTime`. */
  readonly renewAt: Instant;
  /** The start of the certificate's validity. It is in the future if the signer's clock was ahead. */
  readonly validFrom: Instant;
  /** The role in the certificate, and the role that a manager last assigned. */
  readonly role: { readonly certified: NodeRole; readonly assigned: NodeRole };
  /** The certificate's `CertIssuerPublicKey`, and the issuer that the cluster requests for this node. */
  readonly issuer: { readonly current: string; readonly desired: string | undefined };
  /** Whether the key file marks the private key as exposed. */
  readonly isExposed: boolean;
}

/** Returns the reason to renew the certificate now, or `undefined` if there is none. */
export function renewalReason(state: RenewalState): 'role' | 'root' | 'exposed-key' | 'time' | undefined {
  const { now, renewAt, validFrom, role, issuer, isExposed } = state;
  if (role.certified !== role.assigned) return 'role';
  if (issuer.desired !== undefined && issuer.desired !== issuer.current) return 'root';
  if (isExposed) return 'exposed-key';
  return now >= renewAt || now < validFrom ? 'time' : undefined;
}

/** Returns the delay in milliseconds after consecutive failures, with jitter of 50% to 100% of the backoff. */
export function renewalRetryDelayMs(failures: number, random: Random): number {
  const delay = backoffDelay(RENEWAL_BACKOFF, Math.max(0, failures - 1));
  return delay / 2 + random.below(delay / 2);
}
