import { type Cancel, type Clock, messageOf, type Random } from '../../base/index.ts';
import { newSigningRequest, renewalPauseMs, renewalReason, renewalTime } from '../../ca/index.ts';
import type { NewCertificate } from '../../manager/index.ts';
import type { NodeRole } from '../../model/index.ts';
import type { Log } from '../context.ts';
import type { NodeIdentity } from './node-identity.ts';

/** The clock is looked at again so often, ms: it is set, and machines sleep. What a manager signed for itself before that may have ended then. */
const LOOK_MS = 15_000;

export interface RenewerOptions {
  readonly identity: Pick<NodeIdentity, 'facts' | 'identity' | 'tlsInfo' | 'renew'>;
  /** Asks a manager to certify what is requested. */
  readonly ask: (request: string) => Promise<NewCertificate>;
  readonly clock: Clock;
  readonly wall: Pick<Clock, 'now'>;
  readonly random: Random;
  readonly log: Log;
}

/** Gets the node a new certificate when it needs one: for its time, its role, its root or its key. Tries until it has it. */
export class Renewer {
  readonly #options: RenewerOptions;
  #told: { readonly role: NodeRole; readonly wantedIssuer?: string | undefined } | undefined;
  #renewAt: { readonly fingerprint: string; readonly at: number } | undefined;
  #failures = 0;
  /** Certificates in a row that left their reason as it was: the clock here is off, or what was told is out of date. */
  #inVain = 0;
  #isAsking = false;
  #isStopped = false;
  #cancel: Cancel = () => undefined;

  constructor(options: RenewerOptions) {
    this.#options = options;
  }

  /** Looks now, and from then on as long as the node is a member. */
  look(): void {
    this.#cancel();
    if (this.#isStopped || this.#isAsking) return;
    const reason = this.#reason();
    if (reason === undefined) {
      this.#inVain = 0;
      this.#lookLater(Math.min(LOOK_MS, Math.max(1, this.#dueAt() - this.#options.wall.now())));
    } else void this.#renew(reason);
  }

  /** What a manager says of the node's role, and whose certificate it should have. */
  told(role: NodeRole, wantedIssuer: string | undefined): void {
    const isNews = role !== this.#told?.role || wantedIssuer !== this.#told.wantedIssuer;
    if (isNews) this.#told = { role, wantedIssuer };
    // Each new certificate brings a new session, which tells the same again.
    if (isNews || this.#inVain === 0) this.look();
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancel();
  }

  #lookLater(delayMs: number): void {
    this.#cancel = this.#options.clock.after(delayMs, () => this.look());
  }

  /** Drawn once for each certificate. */
  #dueAt(): number {
    const { identity, wall, random } = this.#options;
    const { facts } = identity;
    if (this.#renewAt?.fingerprint !== facts.fingerprint)
      this.#renewAt = { fingerprint: facts.fingerprint, at: renewalTime(facts, wall.now(), random) };
    return this.#renewAt.at;
  }

  #reason(): string | undefined {
    const { identity, wall } = this.#options;
    const { facts, tlsInfo } = identity;
    return renewalReason({
      renewAt: this.#dueAt(),
      validFrom: facts.validFrom,
      now: wall.now(),
      role: { certified: facts.role, told: this.#told?.role ?? facts.role },
      issuer: { shown: tlsInfo?.CertIssuerPublicKey ?? '', wanted: tlsInfo && this.#told?.wantedIssuer },
      isExposed: identity.identity()?.isExposed === true,
    });
  }

  async #renew(reason: string): Promise<void> {
    const { identity, ask, random, log } = this.#options;
    this.#isAsking = true;
    const told = this.#told;
    let pauseMs = 0;
    try {
      const { request, privateKey } = await newSigningRequest();
      const answer = await ask(request);
      if (!this.#isStopped) await identity.renew({ ...answer, privateKey });
      this.#failures = 0;
      log.info({ reason, role: identity.facts.role }, 'certificate renewed');
      this.#inVain = this.#reason() === reason && this.#told === told ? this.#inVain + 1 : 0;
      if (this.#inVain > 0) {
        pauseMs = renewalPauseMs(this.#inVain, random);
        log.warn({ reason, pauseMs }, 'another certificate is due already: is the clock of this machine right?');
      }
    } catch (error) {
      this.#failures++;
      pauseMs = renewalPauseMs(this.#failures, random);
      log.warn({ reason, error: messageOf(error), pauseMs }, 'certificate not renewed');
    }
    this.#isAsking = false;
    if (!this.#isStopped) this.#lookLater(pauseMs);
  }
}
