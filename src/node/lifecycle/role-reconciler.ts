import { type Cancel, type Instant, messageOf } from '../../base/index.ts';
import type { NodeRole } from '../../model/index.ts';
import { osError } from '../../os/index.ts';
import type { Peers } from '../../rpc/index.ts';
import type { Transaction } from '../../store/index.ts';
import type { MemberContext } from '../context.ts';
import type { KnownManagers } from './known-managers.ts';
import type { ManagerPart, ManagerPartOptions } from './manager-component.ts';
import type { Member } from './member-file.ts';
import { confirmedRole, resignElsewhere } from './role-requests.ts';
import { awaited } from './start-retry.ts';
import type { SwarmDirectory } from './swarm-directory.ts';

/** Until a manager part that did not start is tried again, ms. */
const PROMOTION_RETRY_MS = 5_000;
/** The nodes' roles follow those who left the log: for so long, ms, a node that did may still be told that it is a manager. */
const DISMISSAL_MS = 3_000;

/**
 * What a manager may be behind, ms, that tells a node to be a worker: where the node's own state says otherwise it waits for so long for
 * another word, and then asks those that can reach the leader. A log that others count on must not be deleted for what was true before.
 */
const DOUBT_MS = 6_000;

export interface RoleFollowerOptions extends Pick<ManagerPartOptions, 'identity' | 'keep' | 'onCurrent'> {
  readonly context: Pick<MemberContext, 'clock' | 'log'>;
  readonly directory: Pick<SwarmDirectory, 'logDirectory' | 'hasLog' | 'removeLog'>;
  readonly peers: Pick<Peers, 'call'>;
  /** Starts the manager component. It leaves nothing running if it rejects. */
  readonly startManager: (
    options: Pick<ManagerPartOptions, 'member' | 'managers' | 'first' | 'onRemoved' | 'onCurrent'>,
  ) => Promise<ManagerPart>;
  readonly member: () => Member;
  readonly known: KnownManagers;
  /** Its manager part has ended, and its log is gone. */
  readonly onDismissed: () => void;
}

/**
 * Starts and ends the manager part of a node as the cluster says, and answers for its log: a worker has none, one of an epoch that is over
 * goes, and a manager that lost its own takes no part until the others have ceased to count on it.
 */
export class RoleFollower {
  readonly #options: RoleFollowerOptions;
  #part: ManagerPart | undefined;
  #toldRole: NodeRole | undefined;
  #toldEpoch: number | undefined;
  /** Since when its role is that. */
  #toldAt: Instant = Number.NEGATIVE_INFINITY;
  /** When the managers went on without this one. */
  #dismissedAt: Instant = Number.NEGATIVE_INFINITY;
  /** Its own part has heard that they did. */
  #isRemoved = false;
  #isLogLost = false;
  #isNoteDue = false;
  #isDismissing = false;
  /** Changes of the role, one after the other. */
  #following: Promise<void> = Promise.resolve();
  #cancelRetry: Cancel = () => undefined;
  readonly #ending = new AbortController();

  constructor(options: RoleFollowerOptions) {
    this.#options = options;
  }

  /** While this node manages. */
  get part(): ManagerPart | undefined {
    return this.#part;
  }

  /** What the cluster said last. */
  get toldRole(): NodeRole | undefined {
    return this.#toldRole;
  }

  /** Takes up the role that the node had. Where there are other managers its agent goes to them as long as its own part finds no port, or no room. */
  async begin(first?: Transaction): Promise<void> {
    const { member, known, directory, context } = this.#options;
    if (member().role === 'worker') return await this.#forgetLog();
    this.#isLogLost = member().hasLog === true && !(await directory.hasLog());
    if (this.#isLogLost && !known.hasOthers)
      throw osError('state-unreadable', {
        file: directory.logDirectory,
        reason: 'the log is gone, and there is no other manager',
      });
    if (this.#isLogLost) {
      const advice = 'promote it again once it is one; without a majority see "docker swarm init --force-new-cluster"';
      context.log.error({ directory: directory.logDirectory, advice }, 'log is gone: this manager becomes a worker');
      return;
    }
    try {
      await this.#startPart(first);
    } catch (error) {
      const missing = awaited(error);
      if (missing === undefined || !known.hasOthers) throw error;
      context.log.error({ error: messageOf(error) }, `this node manages nothing until ${missing}`);
      this.#toldRole = 'manager';
      this.#followLater(PROMOTION_RETRY_MS);
    }
  }

  /** The word of a manager, and the epoch that it is of. */
  told(role: NodeRole, epoch: number | undefined): void {
    if (role !== this.#toldRole) this.#toldAt = this.#options.context.clock.now();
    this.#toldRole = role;
    this.#toldEpoch = epoch;
    this.follow();
  }

  /** Looks again at what the node should be, as when it has a new certificate. */
  follow(): void {
    this.#following = this.#following.then(() => this.#changeRole());
  }

  /** The role stays as it is from now on. */
  hold(): void {
    this.#ending.abort();
  }

  /** Ends the manager part; its connections stay open. */
  async stop(): Promise<void> {
    this.hold();
    await this.#following;
    this.#cancelRetry();
    await this.#part?.stop();
  }

  async #changeRole(): Promise<void> {
    if (this.#ending.signal.aborted || this.#toldRole === undefined) return;
    const { context, identity, peers, known } = this.#options;
    const { clock, log } = context;
    try {
      if (this.#isEpochOver() || this.#isDismissing) await this.#dismiss();
      if (this.#toldRole === 'worker') await this.#becomeWorker();
      else if (this.#isLogLost) {
        await resignElsewhere(peers, known.others, context);
        this.#followLater(PROMOTION_RETRY_MS);
      } else if (this.#part === undefined && identity.facts.role === 'manager') {
        const waitMs = this.#dismissedAt + DISMISSAL_MS - clock.now();
        if (waitMs > 0) this.#followLater(waitMs);
        else await this.#promote();
      }
    } catch (error) {
      if (error === this.#ending.signal.reason) return;
      log.error({ role: this.#toldRole, error: messageOf(error) }, 'role not taken up');
      this.#followLater(PROMOTION_RETRY_MS);
    }
  }

  /** Unless the word is that of a manager who is behind. */
  async #becomeWorker(): Promise<void> {
    const { clock } = this.#options.context;
    const isInDoubt = !this.#isRemoved && this.#roleByItsState() === 'manager';
    const doubtMs = isInDoubt ? this.#toldAt + DOUBT_MS - clock.now() : 0;
    if (doubtMs > 0) this.#followLater(doubtMs);
    else if (await this.#isCountedOn()) this.#followLater(DOUBT_MS);
    else if (this.#toldRole === 'worker') await this.#dismiss();
  }

  /** Asks the other managers, where it has a log that does not say that they went on without it. Rejects when none of them can tell. */
  async #isCountedOn(): Promise<boolean> {
    const { member, peers, known } = this.#options;
    if (member().role === 'worker' || this.#isLogLost) return false;
    if (this.#isRemoved || this.#roleByItsState() === 'worker') return false;
    return (await confirmedRole(peers, known.inTurn(), this.#ending.signal)) === 'manager';
  }

  /** Never where its own state has come that far, whatever the member file says. */
  #isEpochOver(): boolean {
    const { epoch = Number.POSITIVE_INFINITY } = this.#options.member();
    return (this.#toldEpoch ?? 0) > Math.max(epoch, this.#epochOfState() ?? 0);
  }

  #epochOfState(): number | undefined {
    return this.#part?.manager.view().cluster()?.Internal.Epoch;
  }

  /** Its log holds the cluster's state. Also gives the epoch to a log that an earlier version began, for its next start. */
  #noteLog(): void {
    const { context, member, keep } = this.#options;
    const epoch = this.#epochOfState() ?? member().epoch;
    if (member().hasLog === true && member().epoch === epoch && !this.#isNoteDue) return;
    this.#isNoteDue = false;
    keep({ hasLog: true, epoch }).catch((error: unknown) => {
      this.#isNoteDue = true;
      context.log.warn({ error: messageOf(error) }, 'member not written down');
    });
  }

  /** None where that is one of long ago. */
  #roleByItsState(): NodeRole | undefined {
    if (this.#part?.isCurrent !== true) return undefined;
    return this.#part.manager.view().get('node', this.#options.member().nodeId)?.Internal.Role ?? 'worker';
  }

  #followLater(delayMs: number): void {
    this.#cancelRetry();
    this.#cancelRetry = this.#options.context.clock.after(delayMs, () => this.follow());
  }

  /** A worker begins with nothing: the other managers give it the log. */
  async #promote(): Promise<void> {
    const { directory, context, member, keep } = this.#options;
    const isNew = member().role === 'worker';
    if (isNew) await directory.removeLog();
    await keep({ role: 'manager', ...(isNew && { epoch: this.#toldEpoch }) });
    await this.#startPart();
    context.log.info({}, 'this node is a manager now');
  }

  async #startPart(first?: Transaction): Promise<void> {
    const { context, member, known, identity, startManager, onCurrent } = this.#options;
    const { fingerprint } = identity.facts;
    this.#isRemoved = false;
    this.#part = await startManager({
      member: member(),
      managers: known.all,
      first,
      onRemoved: () => {
        this.#dismissedAt = context.clock.now();
        this.#toldRole = 'worker';
        this.#isRemoved = true;
        this.follow();
      },
      onCurrent: () => {
        this.#noteLog();
        onCurrent();
      },
    });
    // What came while it started: with the certificate of before nobody would let it in.
    this.#part.renew(identity, identity.facts.fingerprint !== fingerprint);
    this.#part.noteManagers(known.all);
  }

  /** Goes on from wherever an earlier try failed. */
  async #dismiss(): Promise<void> {
    const { context, member, keep, onDismissed } = this.#options;
    this.#isDismissing ||= member().role === 'manager';
    if (!this.#isDismissing) return;
    await this.#part?.stop();
    // Resolves when the others have closed their connections, which nobody waits for.
    void this.#part?.closeDoor();
    this.#part = undefined;
    await keep({ role: 'worker', hasLog: false });
    await this.#forgetLog();
    this.#isLogLost = false;
    this.#isDismissing = false;
    context.log.info({}, 'this node is a worker now');
    onDismissed();
  }

  /** In this order: with the lock go the keys of the log. */
  async #forgetLog(): Promise<void> {
    await this.#options.directory.removeLog();
    await this.#options.identity.unlock();
  }
}
