import { type Cancel, type Instant, messageOf, RucheError, withTimeout } from '../../base/index.ts';
import type { NodeRole } from '../../model/index.ts';
import { quoteCommand } from '../../model/index.ts';
import { osError } from '../../os/index.ts';
import type { Peers } from '../../rpc/index.ts';
import type { Transaction } from '../../store/index.ts';
import type { NodeIdentity } from '../identity/node-identity.ts';
import type { MemberContext } from '../member-context.ts';
import type { KnownManagers } from './known-managers.ts';
import type { ManagerComponent, ManagerComponentOptions } from './manager-component.ts';
import type { MemberFile } from './member-file.ts';
import { confirmedRole, resignViaPeers } from './role-requests.ts';
import { retryCondition } from './start-retry.ts';
import type { SwarmDirectory } from './swarm-directory.ts';

/** The delay before a failed role change is retried. */
const ROLE_RETRY_MS = 5_000;
/** The daemon exits if a manager whose disk has failed takes longer to stop. */
const FAILED_STOP_TIMEOUT_MS = 15_000;
/**
 * The role in the store lags behind Raft membership. For this long after its removal from Raft, a node may still be
 * assigned the manager role.
 */
const REPROMOTION_DELAY_MS = 3_000;

/**
 * How long to wait before acting on a demotion that the local store contradicts, because the reporting manager may be
 * behind. After this delay, the node confirms its role with a manager that can reach the leader. A Raft log that counts
 * toward quorum must not be deleted because of a stale report.
 */
const DEMOTION_CONFIRM_DELAY_MS = 6_000;

/** What the reconciler needs from a running manager component. */
export type RunningComponent = Pick<
  ManagerComponent,
  'manager' | 'isCurrent' | 'renew' | 'setManagers' | 'stop' | 'closeListener' | 'abort'
>;

export interface RoleReconcilerOptions<Component = RunningComponent>
  extends Pick<ManagerComponentOptions, 'persist' | 'onCurrent'> {
  readonly identity: Pick<NodeIdentity, 'certificateInfo' | 'unlock'>;
  readonly context: Pick<MemberContext, 'clock' | 'log' | 'fatal'>;
  readonly directory: Pick<SwarmDirectory, 'logDirectory' | 'hasLog' | 'removeLog'>;
  readonly peers: Pick<Peers, 'call'>;
  /** Starts the manager component. It leaves nothing running if it rejects. */
  readonly startManager: (
    options: Pick<ManagerComponentOptions, 'member' | 'managers' | 'bootstrap' | 'onRemoved' | 'onCurrent' | 'onFatal'>,
  ) => Promise<Component>;
  readonly member: () => MemberFile;
  readonly knownManagers: KnownManagers;
  /** Called after the manager component has stopped and the Raft log has been removed. */
  readonly onDemoted: () => void;
}

/**
 * Starts and stops a node's manager component to match its assigned role, and manages the Raft log on disk.
 *
 * A worker has no Raft log, and a log from an earlier epoch is discarded. A manager that has lost its log stays out of
 * Raft until the other managers have removed it.
 */
export class RoleReconciler<Component extends RunningComponent> {
  readonly #options: RoleReconcilerOptions<Component>;
  #component: Component | undefined;
  #desiredRole: NodeRole | undefined;
  #desiredEpoch: number | undefined;
  /** When the desired role last changed. */
  #desiredSince: Instant = Number.NEGATIVE_INFINITY;
  /** When this node was last removed from the Raft cluster. */
  #removedAt: Instant = Number.NEGATIVE_INFINITY;
  /** True once the manager component has reported its removal from Raft. */
  #isRemoved = false;
  #isLogLost = false;
  #isPersistPending = false;
  #isDemoting = false;
  /** Serializes the role changes. */
  #pending: Promise<void> = Promise.resolve();
  #cancelRetry: Cancel = () => undefined;
  readonly #stopping = new AbortController();

  constructor(options: RoleReconcilerOptions<Component>) {
    this.#options = options;
  }

  /** The manager component, while it is running. */
  get component(): Component | undefined {
    return this.#component;
  }

  /** True while a manager without a Raft log is still requesting its demotion, which would undo a promotion. */
  get isResigning(): boolean {
    return this.#isLogLost;
  }

  /** The role that the cluster last assigned. */
  get desiredRole(): NodeRole | undefined {
    return this.#desiredRole;
  }

  /**
   * Resumes the node's stored role. If the manager component cannot start because of its port or its disk, and there
   * are other managers, the agent uses them while the start is retried.
   */
  async start(bootstrap?: Transaction): Promise<void> {
    const { member, knownManagers, directory, context } = this.#options;
    if (member().role === 'worker') return await this.#discardLog();
    this.#isLogLost = member().hasLog === true && !(await directory.hasLog());
    if (this.#isLogLost && !knownManagers.hasOthers)
      throw osError('state-unreadable', {
        file: directory.logDirectory,
        reason: 'the Raft log is missing, and there is no other manager',
      });
    if (this.#isLogLost) {
      const advice = `promote this node again once it is a worker; if it stays a manager, run ${quoteCommand({ Kind: 'show-status' })} on another manager`;
      context.log.error(
        { directory: directory.logDirectory, advice },
        'the Raft log is missing; this manager will become a worker',
      );
      return;
    }
    try {
      await this.#startComponent(bootstrap);
    } catch (error) {
      const condition = retryCondition(error);
      if (condition === undefined || !knownManagers.hasOthers) throw error;
      context.log.error({ error: messageOf(error) }, `failed to start the manager; it will start when ${condition}`);
      this.#desiredRole = 'manager';
      this.#scheduleReconcile(ROLE_RETRY_MS);
    }
  }

  /** Records the role that a manager assigned to this node, and that manager's epoch. */
  setDesired(role: NodeRole, epoch: number | undefined): void {
    if (role !== this.#desiredRole) this.#desiredSince = this.#options.context.clock.now();
    this.#desiredRole = role;
    this.#desiredEpoch = epoch;
    this.reconcile();
  }

  /** Schedules a reconcile pass, for example after the node has received a new certificate. */
  reconcile(): void {
    this.#pending = this.#pending.then(() => this.#changeRole());
  }

  /** Prevents any further role changes. */
  freeze(): void {
    this.#stopping.abort();
  }

  /** Stops the manager component. Its connections stay open. */
  async stop(): Promise<void> {
    this.freeze();
    await this.#pending;
    this.#cancelRetry();
    await this.#component?.stop();
  }

  async #changeRole(): Promise<void> {
    if (this.#stopping.signal.aborted || this.#desiredRole === undefined) return;
    const { context, identity, peers, knownManagers } = this.#options;
    const { clock, log } = context;
    try {
      if (this.#isEpochObsolete() || this.#isDemoting) await this.#demote();
      if (this.#desiredRole === 'worker') await this.#becomeWorker();
      else if (this.#isLogLost) {
        await resignViaPeers(peers, knownManagers.others, context);
        this.#scheduleReconcile(ROLE_RETRY_MS);
      } else if (this.#component === undefined && identity.certificateInfo.role === 'manager') {
        const waitMs = this.#removedAt + REPROMOTION_DELAY_MS - clock.now();
        if (waitMs > 0) this.#scheduleReconcile(waitMs);
        else await this.#promote();
      }
    } catch (error) {
      if (error === this.#stopping.signal.reason) return;
      log.error({ role: this.#desiredRole, error: messageOf(error) }, "failed to change the node's role");
      this.#scheduleReconcile(ROLE_RETRY_MS);
    }
  }

  /** Demotes this node, unless the demotion came from a manager with stale state. */
  async #becomeWorker(): Promise<void> {
    const { clock } = this.#options.context;
    const isContradicted = !this.#isRemoved && this.#storedRole() === 'manager';
    const waitMs = isContradicted ? this.#desiredSince + DEMOTION_CONFIRM_DELAY_MS - clock.now() : 0;
    if (waitMs > 0) this.#scheduleReconcile(waitMs);
    else if (await this.#isStillManager()) this.#scheduleReconcile(DEMOTION_CONFIRM_DELAY_MS);
    else if (this.#desiredRole === 'worker') await this.#demote();
  }

  /**
   * Checks whether the other managers still count this node as a manager. They are queried only if the local Raft log
   * does not show the demotion. Rejects if none of them can confirm the role.
   */
  async #isStillManager(): Promise<boolean> {
    const { member, peers, knownManagers } = this.#options;
    if (member().role === 'worker' || this.#isLogLost) return false;
    if (this.#isRemoved || this.#storedRole() === 'worker') return false;
    return (await confirmedRole(peers, knownManagers.rotated(), this.#stopping.signal)) === 'manager';
  }

  /** The epoch is not obsolete if the local store has reached the reported one, regardless of the member file. */
  #isEpochObsolete(): boolean {
    const { epoch = Number.POSITIVE_INFINITY } = this.#options.member();
    return (this.#desiredEpoch ?? 0) > Math.max(epoch, this.#storedEpoch() ?? 0);
  }

  #storedEpoch(): number | undefined {
    return this.#component?.manager.view().cluster()?.Internal.Epoch;
  }

  /** Records that the Raft log contains the cluster state, and the log's epoch. */
  #recordLog(): void {
    const { context, member, persist } = this.#options;
    const epoch = this.#storedEpoch() ?? member().epoch;
    if (member().hasLog === true && member().epoch === epoch && !this.#isPersistPending) return;
    this.#isPersistPending = false;
    persist({ hasLog: true, epoch }).catch((error: unknown) => {
      this.#isPersistPending = true;
      context.log.warn({ error: messageOf(error) }, 'failed to update the member file');
    });
  }

  /** Returns this node's role in the local store, or `undefined` if the store is stale. */
  #storedRole(): NodeRole | undefined {
    if (this.#component?.isCurrent !== true) return undefined;
    return this.#component.manager.view().get('node', this.#options.member().nodeId)?.Internal.Role ?? 'worker';
  }

  #scheduleReconcile(delayMs: number): void {
    this.#cancelRetry();
    this.#cancelRetry = this.#options.context.clock.after(delayMs, () => this.reconcile());
  }

  /** A promoted worker starts with an empty Raft log and receives the state from the other managers. */
  async #promote(): Promise<void> {
    const { directory, context, member, persist } = this.#options;
    const isNew = member().role === 'worker';
    if (isNew) await directory.removeLog();
    await persist({ role: 'manager', ...(isNew && { epoch: this.#desiredEpoch }) });
    await this.#startComponent();
    context.log.info({}, 'this node is now a manager');
  }

  async #startComponent(bootstrap?: Transaction): Promise<void> {
    const { context, member, knownManagers, identity, startManager, onCurrent } = this.#options;
    const { fingerprint } = identity.certificateInfo;
    this.#isRemoved = false;
    let hasFailed = false;
    this.#component = await startManager({
      member: member(),
      managers: knownManagers.all,
      bootstrap,
      onRemoved: () => {
        this.#removedAt = context.clock.now();
        this.#desiredRole = 'worker';
        this.#isRemoved = true;
        this.reconcile();
      },
      onCurrent: () => {
        this.#recordLog();
        onCurrent();
      },
      onFatal: (error) => {
        // Each layer above the Raft log reports the same failure.
        if (!hasFailed) this.#handleFailure(error);
        hasFailed = true;
      },
    });
    // Apply the changes that arrived during startup. Peers would reject an outdated certificate.
    this.#component.renew(identity.certificateInfo.fingerprint !== fingerprint);
    this.#component.setManagers(knownManagers.all);
  }

  /**
   * If the disk has failed and there are other managers, only the manager component stops, and its start is retried. The
   * agent must keep running: it reports the fault and stops the tasks with a lease, without which no standby takes over.
   * After any other failure, the daemon exits.
   */
  #handleFailure(error: Error): void {
    const { context, knownManagers } = this.#options;
    const isDiskFailure = error instanceof RucheError && error.code === 'log-failed';
    if (!isDiskFailure || !knownManagers.hasOthers || this.#component === undefined) {
      context.fatal(error);
      return;
    }
    context.log.error(
      { error: messageOf(error.cause) },
      'the manager has stopped; it will start when the disk is writable',
    );
    this.#pending = this.#pending.then(() => this.#dropComponent()).catch(() => context.fatal(error));
  }

  async #dropComponent(): Promise<void> {
    const component = this.#component;
    if (component === undefined) return;
    this.#component = undefined;
    const deadline = { what: 'stopping the manager', timeoutMs: FAILED_STOP_TIMEOUT_MS };
    await withTimeout(this.#options.context.clock, deadline, async () => {
      await component.stop();
      await component.abort('the disk of this manager has failed');
    });
    this.#desiredRole ??= 'manager';
    this.#scheduleReconcile(ROLE_RETRY_MS);
  }

  /** Stops the manager component and removes the Raft log. After a failure, a retry runs the remaining steps. */
  async #demote(): Promise<void> {
    const { context, member, persist, onDemoted } = this.#options;
    this.#isDemoting ||= member().role === 'manager';
    if (!this.#isDemoting) return;
    await this.#component?.stop();
    // Do not wait, because this resolves only when the peers have closed their connections.
    void this.#component?.closeListener();
    this.#component = undefined;
    await persist({ role: 'worker', hasLog: false });
    await this.#discardLog();
    this.#isLogLost = false;
    this.#isDemoting = false;
    context.log.info({}, 'this node is now a worker');
    onDemoted();
  }

  /** Removes the Raft log first, because unlocking discards the keys that decrypt it. */
  async #discardLog(): Promise<void> {
    await this.#options.directory.removeLog();
    await this.#options.identity.unlock();
  }
}
