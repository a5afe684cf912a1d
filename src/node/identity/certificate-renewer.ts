import { type Cancel, type Clock, type Log, messageOf, type Random } from '../../base/index.ts';
import { newSigningRequest, renewalReason, renewalRetryDelayMs, renewalTime } from '../../ca/index.ts';
import type { NewCertificate } from '../../manager/index.ts';
import type { NodeRole } from '../../model/index.ts';
import type { NodeIdentity } from './node-identity.ts';

/**
 * The longest interval between checks. The wall clock can be adjusted and hosts can be suspended, after which a
 * certificate that a manager signed for itself may already have expired.
 */
const CHECK_INTERVAL_MS = 15_000;

export interface CertificateRenewerOptions {
  readonly identity: Pick<NodeIdentity, 'certificateInfo' | 'identity' | 'tlsInfo' | 'renew'>;
  /** Sends a certificate signing request to a manager. */
  readonly requestCertificate: (request: string) => Promise<NewCertificate>;
  /** Generates a key and its signing request. The simulator replaces it, because key generation is not deterministic. */
  readonly createRequest?: typeof newSigningRequest;
  readonly clock: Clock;
  readonly wall: Pick<Clock, 'now'>;
  readonly random: Random;
  readonly log: Log;
}

/** Renews the certificate near expiry, after a role or root CA change, or if its key was exposed, with retries. */
export class CertificateRenewer {
  readonly #options: CertificateRenewerOptions;
  #desired: { readonly role: NodeRole; readonly desiredIssuer?: string | undefined } | undefined;
  #renewAt: { readonly fingerprint: string; readonly at: number } | undefined;
  #failures = 0;
  /**
   * Counts consecutive renewals after which the same renewal reason still applied. This happens if the local clock is
   * wrong or the desired role or issuer is stale.
   */
  #ineffectiveRenewals = 0;
  #isRenewing = false;
  #isStopped = false;
  #cancel: Cancel = () => undefined;

  constructor(options: CertificateRenewerOptions) {
    this.#options = options;
  }

  /** Checks now whether a renewal is due, and keeps checking until `stop` is called. */
  check(): void {
    this.#cancel();
    if (this.#isStopped || this.#isRenewing) return;
    const reason = this.#pendingReason();
    if (reason === undefined) {
      this.#ineffectiveRenewals = 0;
      this.#scheduleCheck(Math.min(CHECK_INTERVAL_MS, Math.max(1, this.#dueAt() - this.#options.wall.now())));
    } else void this.#renew(reason);
  }

  /** Records the role and certificate issuer that a manager has assigned to this node. */
  setDesired(role: NodeRole, desiredIssuer: string | undefined): void {
    const hasChanged = role !== this.#desired?.role || desiredIssuer !== this.#desired.desiredIssuer;
    if (hasChanged) this.#desired = { role, desiredIssuer };
    // Each new certificate starts a new session, which repeats the same values. That must not bypass the backoff.
    if (hasChanged || this.#ineffectiveRenewals === 0) this.check();
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancel();
  }

  #scheduleCheck(delayMs: number): void {
    this.#cancel = this.#options.clock.after(delayMs, () => this.check());
  }

  /** Returns the renewal time, which is chosen randomly once per certificate. */
  #dueAt(): number {
    const { identity, wall, random } = this.#options;
    const { certificateInfo } = identity;
    const { fingerprint } = certificateInfo;
    if (this.#renewAt?.fingerprint !== fingerprint)
      this.#renewAt = { fingerprint, at: renewalTime(certificateInfo, wall.now(), random) };
    return this.#renewAt.at;
  }

  #pendingReason(): string | undefined {
    const { identity, wall } = this.#options;
    const { certificateInfo, tlsInfo } = identity;
    return renewalReason({
      renewAt: this.#dueAt(),
      validFrom: certificateInfo.validFrom,
      now: wall.now(),
      role: { certified: certificateInfo.role, assigned: this.#desired?.role ?? certificateInfo.role },
      issuer: { current: tlsInfo?.CertIssuerPublicKey ?? '', desired: tlsInfo && this.#desired?.desiredIssuer },
      isExposed: identity.identity()?.isExposed === true,
    });
  }

  async #renew(reason: string): Promise<void> {
    const { identity, requestCertificate, createRequest = newSigningRequest, random, log } = this.#options;
    this.#isRenewing = true;
    const desired = this.#desired;
    let delayMs = 0;
    try {
      const { request, privateKey } = await createRequest();
      const response = await requestCertificate(request);
      if (!this.#isStopped) await identity.renew({ ...response, privateKey });
      this.#failures = 0;
      log.info({ reason, role: identity.certificateInfo.role }, 'certificate renewed');
      this.#ineffectiveRenewals =
        this.#pendingReason() === reason && this.#desired === desired ? this.#ineffectiveRenewals + 1 : 0;
      if (this.#ineffectiveRenewals > 0) {
        delayMs = renewalRetryDelayMs(this.#ineffectiveRenewals, random);
        log.warn({ reason, delayMs }, "the new certificate is already due for renewal; check this host's clock");
      }
    } catch (error) {
      this.#failures++;
      delayMs = renewalRetryDelayMs(this.#failures, random);
      log.warn({ reason, error: messageOf(error), delayMs }, 'failed to renew the node certificate');
    }
    this.#isRenewing = false;
    if (!this.#isStopped) this.#scheduleCheck(delayMs);
  }
}
