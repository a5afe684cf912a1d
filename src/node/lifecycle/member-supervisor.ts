import { apiError } from '../../api/index.ts';
import { messageOf, RucheError } from '../../base/index.ts';
import { writeKeyFile } from '../../ca/index.ts';
import { quoteCommand } from '../../model/index.ts';
import { nodeError } from '../errors.ts';
import type { MemberContext } from '../member-context.ts';
import { ActiveMember, type ActiveMemberOptions, type MemberHooks } from './active-member.ts';
import { refreshMember } from './address-change.ts';
import { IdleResponder } from './idle-responder.ts';
import { type MemberFile, MemberFileWriter, readMember, writeMember } from './member-file.ts';
import type { NewMember } from './new-member.ts';
import type { OperationLock } from './operation-lock.ts';
import { retryCondition, StartRetry } from './start-retry.ts';
import { SwarmDirectory } from './swarm-directory.ts';
import { readStoredMember, tearDown } from './teardown.ts';

/** How long a node that has left responds to the leader's probes. That covers a failover, and then frees the port. */
const RESPOND_AFTER_LEAVE_MS = 2 * 60_000;

/** The node's relationship to a swarm. */
export type NodeState =
  /** No member is running. The node is not in a swarm, unless an operation is in progress. */
  | { readonly kind: 'inactive' }
  /** The node's keys are encrypted, and it is waiting for the unlock key. */
  | { readonly kind: 'locked' }
  /** Swarm state exists but is unusable. After a failed start, `isManager` is true unless the member file says "worker". */
  | { readonly kind: 'error'; readonly error: string; readonly isManager?: boolean }
  | { readonly kind: 'running'; readonly member: ActiveMember };

type MemberEvents = Pick<MemberHooks, 'onCommit' | 'onSession' | 'onTunnel'>;

/**
 * Owns the node's state and performs every transition: it starts and stops the member, and keeps the swarm directory consistent with it.
 *
 * Each transition orders its disk writes so that the next daemon can finish or undo it after a crash (see `SwarmDirectory`). Callers hold
 * the operation lock. The supervisor takes the lock itself for the transitions that it initiates: retries and removal from the swarm.
 */
export class MemberSupervisor {
  readonly #context: MemberContext;
  readonly #operations: OperationLock;
  readonly #events: MemberEvents;
  readonly #directory: SwarmDirectory;
  readonly #memberFile: MemberFileWriter;
  readonly #retry: StartRetry;
  readonly #idle: IdleResponder;
  #state: NodeState = { kind: 'inactive' };

  constructor(context: MemberContext, operations: OperationLock, events: MemberEvents) {
    this.#context = context;
    this.#operations = operations;
    this.#events = events;
    this.#directory = new SwarmDirectory(context.configuration.stateDirectory);
    this.#memberFile = new MemberFileWriter(this.#directory.memberFile);
    this.#retry = new StartRetry(context.clock);
    this.#idle = new IdleResponder(context);
  }

  get state(): NodeState {
    return this.#state;
  }

  /** The running member, if any. */
  get member(): ActiveMember | undefined {
    return this.#state.kind === 'running' ? this.#state.member : undefined;
  }

  /** Restores the state that the previous daemon left on disk. An interrupted leave continues in the background. */
  async recover(): Promise<void> {
    const { log } = this.#context;
    await this.#directory.sweep(log);
    if (!(await this.#directory.isLeaving())) return await this.resume();
    log.info({}, 'resuming an interrupted swarm leave');
    // A failure is logged and becomes the node's state.
    this.#operations.run('leave', () => this.#finishLeaving()).catch(() => undefined);
  }

  /** Starts the member that the member file describes. Rejects only for a wrong unlock key; any other failure becomes the node's state. */
  async resume(unlockKey?: string): Promise<void> {
    let member: MemberFile | undefined;
    await this.#idle.stop();
    try {
      member = await readMember(this.#directory.memberFile);
      if (member !== undefined) {
        await this.#start(await refreshMember(member, this.#directory, this.#context), { unlockKey });
        return;
      }
      await this.#directory.setAside(this.#context.log);
      this.#context.node.onNoSwarm?.();
      this.#state = { kind: 'inactive' };
    } catch (error) {
      if (member !== undefined) await this.#idle.start(member);
      const code = error instanceof RucheError ? error.code : undefined;
      if (code === 'unlock-key-wrong' || code === 'unlock-key-malformed') throw error;
      if (code === 'swarm-locked') {
        this.#state = { kind: 'locked' };
        this.#context.log.warn({}, `the swarm is locked; run ${quoteCommand({ Kind: 'unlock-manager' })} on this node`);
      } else this.#handleStartFailure(error, member, unlockKey);
    }
  }

  /**
   * Makes this node a member of a new or existing swarm. On failure it removes all swarm state, so the next attempt starts from scratch.
   *
   * @param prepare Creates the swarm or joins it. It runs after the disk space check, so a node with a full disk never contacts the swarm.
   */
  async enroll(prepare: () => Promise<NewMember>): Promise<MemberFile> {
    // Unusable or locked state counts too, because it still contains the node's keys.
    if (this.#state.kind !== 'inactive') throw apiError('already-in-swarm');
    const directory = this.#directory;
    try {
      await this.#idle.stop();
      await directory.create();
      await directory.checkDiskSpace();
      const { member, keys, bootstrap } = await prepare();
      await writeKeyFile(directory.keyFile, keys);
      // A joining node is already registered with the swarm, so it must find its member file after a crash. A node that creates a swarm
      // becomes a member only once its Raft log exists.
      const isJoining = bootstrap === undefined;
      if (isJoining) await writeMember(directory.memberFile, member);
      const started = await this.#start(member, { bootstrap, unlockKey: keys.lock?.unlockKey });
      if (!isJoining) await writeMember(directory.memberFile, started.member);
      return member;
    } catch (error) {
      try {
        await this.#detach()?.leave();
      } finally {
        await directory.remove(this.#context.clock.now());
      }
      throw directory.explainError(error);
    }
  }

  /** Starts a manager from the files that `write` creates, of which the member file must be the last. If that fails, nothing remains. */
  async restore(write: (directory: SwarmDirectory) => Promise<void>, unlockKey: string | undefined): Promise<void> {
    if (this.state.kind !== 'inactive') throw apiError('already-in-swarm');
    const directory = this.#directory;
    try {
      await directory.create();
      await directory.checkDiskSpace();
      await write(directory);
    } catch (error) {
      await directory.remove(this.#context.clock.now());
      throw directory.explainError(error);
    }
    await this.resume(unlockKey);
    if (this.#state.kind === 'error') throw apiError('swarm-state-unusable', { reason: this.#state.error });
  }

  /** Stops `running`, rewrites its member file with `update`, and starts it again. Once the file is written, the change survives a crash. */
  async restart(running: ActiveMember, update: (member: MemberFile) => MemberFile): Promise<void> {
    const { unlockKey } = running;
    await this.#directory.checkDiskSpace();
    try {
      await running.stop();
      await this.#memberFile.write(update(running.member));
    } finally {
      // Restart after a failure too. Otherwise the node would look inactive, and `swarm init` could overwrite its state.
      this.#detach();
      await this.resume(unlockKey);
    }
    if (this.#state.kind === 'error') throw apiError('swarm-state-unusable', { reason: this.#state.error });
  }

  /** Leaves the swarm. The decision is made durable first, so the next daemon finishes the job after a crash. */
  async leave(): Promise<void> {
    this.#retry.stop();
    await this.#memberFile.flush();
    await this.#directory.markLeaving();
    await this.#finishLeaving();
  }

  /** Stops the member for a daemon shutdown. Tasks keep running. It does not wait for a leave, which the next daemon resumes. */
  async stop(): Promise<void> {
    this.#retry.close();
    await this.#idle.close();
    const { current, settled } = this.#operations;
    if (current === 'start' || current === 'unlock' || current === 'force-new-cluster') await settled;
    await this.#detach()?.stop();
    await this.#memberFile.flush();
  }

  async #start(
    member: MemberFile,
    options: Pick<ActiveMemberOptions, 'bootstrap' | 'unlockKey'>,
  ): Promise<ActiveMember> {
    const starting: Promise<ActiveMember> = ActiveMember.start({
      context: this.#context,
      directory: this.#directory,
      member,
      ...options,
      ...this.#events,
      onRemoved: (reason) => void this.#handleRemoval(reason, starting),
      persist: (updated) => this.#persist(updated),
    });
    const started = await starting;
    this.#state = { kind: 'running', member: started };
    return started;
  }

  /** Moves from `running` to `inactive` and returns the member, which the caller must stop. Other states are unchanged. */
  #detach(): ActiveMember | undefined {
    const { member } = this;
    if (member !== undefined) this.#state = { kind: 'inactive' };
    return member;
  }

  /** Skips the write during a leave, which removes the file, and during an init, which writes it as its last step. */
  #persist(member: MemberFile): Promise<void> {
    const { current } = this.#operations;
    return current === 'leave' || current === 'init' ? Promise.resolve() : this.#memberFile.write(member);
  }

  /** Enters the error state, and schedules a retry if the cause is temporary (the disk or the listen address is unavailable). */
  #handleStartFailure(error: unknown, member: MemberFile | undefined, unlockKey: string | undefined): void {
    const condition = retryCondition(error);
    const reason =
      messageOf(error) + (condition === undefined ? '' : `: this node will start automatically when ${condition}`);
    this.#state = { kind: 'error', error: reason, isManager: member?.role !== 'worker' };
    this.#context.log.error({ reason }, 'failed to start from the stored swarm state');
    if (condition === undefined) return;
    this.#retry.schedule(() => {
      // A leave in progress takes precedence, and there is nothing to start after it.
      if (this.#operations.current === undefined) void this.#operations.run('start', () => this.resume(unlockKey));
    });
  }

  /** Stops all tasks and deletes the swarm state, whether the member is running, failed to start, or was interrupted by a crash. */
  async #finishLeaving(): Promise<void> {
    try {
      const member = this.#detach();
      const former = member?.member ?? (await readStoredMember(this.#directory));
      if (member !== undefined) await member.leave();
      else await tearDown(this.#context, this.#directory);
      await this.#directory.remove(this.#context.clock.now());
      if (former !== undefined) await this.#idle.start(former, RESPOND_AFTER_LEAVE_MS);
      this.#state = { kind: 'inactive' };
    } catch (error) {
      const reason = `failed to leave the swarm: ${messageOf(error)}. Run ${quoteCommand({ Kind: 'leave-cluster', IsForced: true })} again`;
      this.#state = { kind: 'error', error: reason };
      this.#context.log.error({ reason }, 'failed to leave the swarm');
      throw error;
    }
  }

  /** Stops the tasks of a node that the swarm has removed, because they now run elsewhere. The state stays on disk for the operator. */
  async #handleRemoval(reason: string, starting: Promise<ActiveMember>): Promise<void> {
    const { log } = this.#context;
    const operations = this.#operations;
    log.warn({ reason }, 'removed from the swarm');
    // The removal is reported only once, so wait for an operation in progress, such as the join, instead of dropping the event.
    while (operations.current !== undefined && operations.current !== 'leave') await operations.settled;
    const stopTasks = async (): Promise<void> => {
      const removed = await starting;
      if (this.member !== removed) return;
      this.#detach();
      await removed.leave();
      this.#state = { kind: 'error', error: nodeError('node-removed').message };
    };
    // If a leave holds the lock, it stops the tasks anyway.
    operations
      .run('leave', stopTasks)
      .catch((error: unknown) =>
        log.info({ reason: messageOf(error) }, 'skipped stopping the tasks of the removed node'),
      );
  }
}
