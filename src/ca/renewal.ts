import { backoffDelay, type Instant, type Random } from '../base/index.ts';
import type { NodeRole } from '../model/index.ts';
import type { CertificateFacts } from './certificate-info.ts';

/** Part of a certificate's life after which it is renewed: a random one between the two, as in Swarm, so that nodes do not come all at once. */
const EARLIEST = 0.5;
const LATEST = 0.8;
const STEPS = 2 ** 32;

/** The backoff after a failed renewal. Swarm's grows to one hour. */
const RENEWAL_BACKOFF = { initialMs: 5_000, maxMs: 5 * 60_000 };

/**
 * Wall time at which a node asks for its next certificate: `now` when that is over. Drawn once for each certificate. Whoever waits for it
 * looks at the clock again and again, for clocks are set and machines sleep.
 */
export function renewalTime(
  { validFrom, validUntil }: Pick<CertificateFacts, 'validFrom' | 'validUntil'>,
  now: Instant,
  random: Random,
): Instant {
  const part = EARLIEST + (LATEST - EARLIEST) * (random.below(STEPS) / STEPS);
  return Math.max(now, Math.round(validFrom + part * (validUntil - validFrom)));
}

/** What a node knows when it looks whether it needs another certificate. */
export interface RenewalFacts {
  readonly now: Instant;
  /** From `renewalTime`. */
  readonly renewAt: Instant;
  /** Of its certificate: one that was signed by a clock that ran ahead is good nowhere until then. */
  readonly validFrom: Instant;
  /** What its certificate says, and what a manager said last. */
  readonly role: { readonly certified: NodeRole; readonly told: NodeRole };
  /** `CertIssuerPublicKey` of its certificate, and `WantedIssuer` of its node. */
  readonly issuer: { readonly shown: string; readonly wanted: string | undefined };
  /** From its key file. */
  readonly isExposed: boolean;
}

/** Why a node needs another certificate now; `undefined` when it does not. */
export function renewalReason(facts: RenewalFacts): 'role' | 'root' | 'exposed-key' | 'time' | undefined {
  const { now, renewAt, validFrom, role, issuer, isExposed } = facts;
  if (role.certified !== role.told) return 'role';
  if (issuer.wanted !== undefined && issuer.wanted !== issuer.shown) return 'root';
  if (isExposed) return 'exposed-key';
  return now >= renewAt || now < validFrom ? 'time' : undefined;
}

/** How long to wait after `failures` tries in a row that failed, ms: somewhere in the upper half of the pause. */
export function renewalPauseMs(failures: number, random: Random): number {
  const pause = backoffDelay(RENEWAL_BACKOFF, Math.max(0, failures - 1));
  return pause / 2 + random.below(pause / 2);
}
