import { type Cancel, type Clock, deserializeError, serializeError } from '../../base/index.ts';
import { type MemberChange, raftError, type Status } from '../../raft/index.ts';
import { replicationError } from '../errors.ts';
import {
  type CommittedEntry,
  type Leadership,
  LeadershipNotifier,
  type MemberLog,
  type StateMachine,
} from '../replicated-log.ts';
import type { NextTurn } from '../runtime.ts';
import type { ClientChannel, EntryMessage, Keepalive, RaftRequest, RecoveryStats, ServerMessage } from './messages.ts';
import { ChunkReader, ChunkSource } from './snapshot-chunks.ts';

/** The keepalive interval, in milliseconds. The server considers the store stuck after 5 s without a message. */
const KEEPALIVE_INTERVAL_MS = 1_000;

/** Bytes of entries to apply before yielding to the event loop. This is about 80 tasks and takes 2 ms. */
const BATCH_BYTES = 32_000;

/** Applied bytes are reported in batches, because a report per entry would wake the Raft thread needlessly. */
const APPLIED_REPORT_BYTES = 256 * 1024;

export interface RaftClientOptions {
  readonly channel: ClientChannel;
  readonly machine: StateMachine;
  readonly clock: Clock;
  readonly nextTurn: NextTurn;
  readonly keepalive: () => Keepalive;
  /** Called once if the log or the state can no longer be trusted. */
  readonly onFatal: (error: Error) => void;
  readonly onRemoved: () => void;
  readonly onSnapshot: () => void;
}

/** The log position of a proposal. Undefined in other responses. */
type ProposalPosition = Extract<ServerMessage, { kind: 'response' }>['position'];

interface PendingRequest {
  /** The proposed command, if the request is a proposal. */
  readonly bytes?: Uint8Array;
  readonly resolve: (position: ProposalPosition) => void;
  readonly reject: (error: Error) => void;
}

type OrderedMessage = Exclude<ServerMessage, { kind: 'chunk' | 'end-of-stream' | 'pull' | 'cancel' }>;

/**
 * Opens the client and resolves when all entries that the WAL records as committed are applied. Rejects with the
 * server's error or with `entry-not-applied`.
 */
export async function openRaftClient(options: RaftClientOptions): Promise<RaftClient> {
  const log = new RaftClient(options);
  try {
    await log.opened;
    return log;
  } catch (error) {
    await log.close();
    throw error;
  }
}

/**
 * The store's handle to the Raft log, which a `RaftServer` runs at the other end of a channel. Messages are processed
 * in order, so all entries committed before a response are applied by the time its caller resumes.
 */
export class RaftClient implements MemberLog {
  /** Undefined until the log is open. */
  recovery: RecoveryStats | undefined;
  readonly #options: RaftClientOptions;
  readonly #opened = Promise.withResolvers<void>();
  readonly #pending = new Map<number, PendingRequest>();
  readonly #leadership = new LeadershipNotifier({ role: 'follower', term: 0 });
  readonly #source: ChunkSource;
  #reader: ChunkReader | undefined;
  #inbox: OrderedMessage[] = [];
  #isProcessing = false;
  #batchBytes = 0;
  #unreportedBytes = 0;
  #lastRequestId = 0;
  #status: Status | undefined;
  /** The number of membership change requests in flight. */
  #pendingMemberChanges = 0;
  #wasSnapshotRequested = false;
  #cancelKeepalive: Cancel = () => undefined;
  #closing: Promise<void> | undefined;
  #failure: Error | undefined;
  /** True if the server failed to open the log, so there is nothing to close. */
  #hasOpenFailed = false;

  constructor(options: RaftClientOptions) {
    this.#options = options;
    this.#source = new ChunkSource((chunk) => options.channel.post(chunk));
    options.channel.listen((message) => this.#receive(message));
    this.#runKeepalive();
  }

  get opened(): Promise<void> {
    return this.#opened.promise;
  }

  async propose(bytes: Uint8Array, asLeader = false): Promise<CommittedEntry> {
    const { machine, keepalive } = this.#options;
    machine.check(bytes);
    const { role, term, leader } = this.#leadership.current;
    if (asLeader && role !== 'leader') throw raftError('not-leader', { leader });
    // A requested snapshot is taken after the next entry, so send the request before this proposal.
    if (keepalive().isSnapshotRequested !== this.#wasSnapshotRequested) this.#sendKeepalive();
    const position = await this.#request({ operation: 'propose', bytes, ...(asLeader && { term }) }, bytes);
    if (position === undefined) throw replicationError('outcome-unknown');
    return { ...position, bytes };
  }

  async readBarrier(failFast = false): Promise<void> {
    if (this.#isSoleMemberLeader()) return;
    await this.#request({ operation: 'read', failFast });
  }

  leadership(): Leadership {
    return this.#leadership.current;
  }

  onLeadership(listener: (leadership: Leadership) => void): Cancel {
    return this.#leadership.subscribe(listener);
  }

  status(): Status {
    if (this.#status === undefined) throw replicationError('manager-starting');
    return this.#status;
  }

  async changeMembers(changes: readonly MemberChange[]): Promise<void> {
    this.#pendingMemberChanges++;
    try {
      await this.#request({ operation: 'change-members', changes });
    } finally {
      this.#pendingMemberChanges--;
    }
  }

  async transferLeadership(): Promise<void> {
    await this.#request({ operation: 'transfer-leadership' });
  }

  /**
   * Returns whether this member is the leader and the only member. Every commit is then a local proposal, which
   * resolves only after it is applied, so reads need no barrier. Only a request from this client can add members.
   */
  #isSoleMemberLeader(): boolean {
    if (this.#leadership.current.role !== 'leader' || this.#pendingMemberChanges > 0) return false;
    if (this.#failure !== undefined || this.#closing !== undefined) return false;
    // Learners count, because they can forward proposals.
    const { voters, outgoingVoters, learners } = this.status().configuration;
    return voters.length + outgoingVoters.length + learners.length === 1;
  }

  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    if (!this.#hasOpenFailed) await Promise.allSettled([this.#post({ operation: 'close' })]);
    this.#cancelKeepalive();
    this.#rejectAll(replicationError('manager-stopping'));
  }

  #request(request: RaftRequest, bytes?: Uint8Array): Promise<ProposalPosition> {
    if (this.#failure !== undefined) return Promise.reject(this.#failure);
    if (this.#closing !== undefined) return Promise.reject(replicationError('manager-stopping'));
    return this.#post(request, bytes);
  }

  #post(request: RaftRequest, bytes?: Uint8Array): Promise<ProposalPosition> {
    const requestId = ++this.#lastRequestId;
    return new Promise((resolve, reject) => {
      this.#pending.set(requestId, { resolve, reject, ...(bytes && { bytes }) });
      this.#options.channel.post({ kind: 'request', requestId, ...request });
    });
  }

  #runKeepalive(): void {
    this.#sendKeepalive();
    this.#cancelKeepalive = this.#options.clock.after(KEEPALIVE_INTERVAL_MS, () => this.#runKeepalive());
  }

  #sendKeepalive(): void {
    const keepalive = this.#options.keepalive();
    this.#wasSnapshotRequested = keepalive.isSnapshotRequested;
    this.#options.channel.post({ kind: 'keepalive', ...keepalive });
  }

  #receive(message: ServerMessage): void {
    switch (message.kind) {
      case 'chunk':
      case 'end-of-stream':
        this.#reader?.handleMessage(message);
        return;
      case 'pull':
      case 'cancel':
        this.#source.handleMessage(message);
        return;
      default:
        this.#inbox.push(message);
        if (!this.#isProcessing) this.#processInbox();
    }
  }

  /** Processes queued messages in order until one requires yielding. */
  #processInbox(): void {
    this.#isProcessing = false;
    for (let message = this.#inbox.shift(); message !== undefined; message = this.#inbox.shift()) {
      const wait = this.#handle(message);
      if (wait === undefined) continue;
      this.#isProcessing = true;
      void wait.then(() => this.#processInbox());
      return;
    }
  }

  /** Handles one message. Returns a promise if the next message must wait for it. */
  #handle(message: OrderedMessage): Promise<void> | undefined {
    switch (message.kind) {
      case 'apply':
        return this.#options.machine.backpressure?.() === undefined
          ? this.#apply(message.entries)
          : this.#applyAfterBackpressure(message.entries);
      case 'restore':
        return this.#restore(message);
      case 'response':
        this.#handleResponse(message);
        return message.position && this.#options.nextTurn();
      case 'status':
        this.#status = message.status;
        return undefined;
      case 'leadership':
        this.#leadership.publish(message.leadership);
        return undefined;
      default:
        this.#handleControl(message);
        return undefined;
    }
  }

  #handleControl(
    message: Exclude<OrderedMessage, { kind: 'apply' | 'restore' | 'response' | 'status' | 'leadership' }>,
  ): void {
    const { onRemoved, onSnapshot, machine, channel } = this.#options;
    switch (message.kind) {
      case 'opened':
        this.recovery = message.recovery;
        this.#leadership.publish(message.leadership);
        this.#status = message.status;
        this.#opened.resolve();
        return;
      case 'open-failed':
        this.#hasOpenFailed = true;
        this.#fail(deserializeError(message.error));
        return;
      case 'snapshot-request': {
        const { stream } = message;
        void Promise.resolve(machine.snapshot()).then(({ metadata, chunks }) => {
          this.#source.serve(stream, chunks);
          channel.post({ kind: 'snapshot', stream, metadata });
        });
        return;
      }
      case 'snapshot-written':
        onSnapshot();
        return;
      case 'removed':
        onRemoved();
        return;
      default:
        this.#fail(deserializeError(message.error));
    }
  }

  async #applyAfterBackpressure(entries: readonly EntryMessage[]): Promise<void> {
    const { machine } = this.#options;
    for (let wait = machine.backpressure?.(); wait !== undefined; wait = machine.backpressure?.()) await wait;
    await this.#apply(entries);
  }

  #apply(entries: readonly EntryMessage[]): Promise<void> | undefined {
    const { machine, nextTurn } = this.#options;
    if (this.#failure !== undefined) return undefined;
    let hasResolvedProposal = false;
    try {
      for (const { index, term, content } of entries) {
        const isOwn = typeof content === 'number';
        const bytes = isOwn ? this.#pending.get(content)?.bytes : content;
        if (bytes === undefined) throw new Error(`entry ${index} refers to an unknown local proposal`);
        machine.apply([{ index, term, bytes }]);
        this.#batchBytes += bytes.length;
        this.#unreportedBytes += bytes.length;
        if (!isOwn) continue;
        this.#handleResponse({ requestId: content, position: { index, term } });
        hasResolvedProposal = true;
      }
    } catch (error) {
      this.#fail(error instanceof Error ? error : new Error(String(error)));
      return undefined;
    }
    if (this.#unreportedBytes >= APPLIED_REPORT_BYTES) {
      this.#options.channel.post({ kind: 'applied', bytes: this.#unreportedBytes });
      this.#unreportedBytes = 0;
    }
    // Yield after a local proposal so that its caller can read the outcome before more entries are applied.
    if (this.#batchBytes < BATCH_BYTES && !hasResolvedProposal) return undefined;
    this.#batchBytes = 0;
    return nextTurn();
  }

  async #restore({ stream, metadata }: Extract<ServerMessage, { kind: 'restore' }>): Promise<void> {
    const { machine, channel } = this.#options;
    const reader = new ChunkReader(stream, (control) => channel.post(control));
    this.#reader = reader;
    const [restored] = await Promise.allSettled([machine.restore(metadata, reader)]);
    channel.post({
      kind: 'restored',
      ...(restored.status === 'rejected' && { error: serializeError(restored.reason) }),
    });
  }

  #handleResponse({ requestId, position, error }: Omit<Extract<ServerMessage, { kind: 'response' }>, 'kind'>): void {
    const pending = this.#pending.get(requestId);
    this.#pending.delete(requestId);
    if (error === undefined) pending?.resolve(position);
    else pending?.reject(deserializeError(error));
  }

  #fail(error: Error): void {
    if (this.#failure !== undefined) return;
    this.#failure = error;
    this.#rejectAll(replicationError('outcome-unknown', { cause: error }));
    // During startup the error goes to the caller that is opening the log. Afterward it is fatal.
    if (this.recovery !== undefined) this.#options.onFatal(error);
    else this.#opened.reject(error);
  }

  #rejectAll(error: Error): void {
    for (const { reject } of this.#pending.values()) reject(error);
    this.#pending.clear();
  }
}
