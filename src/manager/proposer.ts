import {
  assert,
  baseError,
  type Cancel,
  type Clock,
  formatBytes,
  type Instant,
  RucheError,
  type Stopwatch,
} from '../base/index.ts';
import type { NodeId } from '../model/index.ts';
import { raftError } from '../raft/index.ts';
import { type NextTurn, type ReplicatedLog, replicationError, type StoreStateMachine } from '../replication/index.ts';
import {
  checkFeatureLevel,
  encodeTransaction,
  joinEntry,
  MAX_TRANSACTION_BYTES,
  type Outcome,
  sizeInEntry,
  sizeOf,
  storeError,
  type Transaction,
  type View,
  withTaskPatches,
} from '../store/index.ts';
import { checkHeapCapacity } from './heap-capacity.ts';

/**
 * The origin of a proposal. Each kind has its own queue, and the queues are served round-robin within every entry, so
 * that none can starve the others.
 */
export type ProposalKind = 'request' | 'control' | 'status';

const PROPOSAL_KINDS: readonly ProposalKind[] = ['request', 'control', 'status'];

/** The maximum number of transactions in one queue, about one second's worth. More are rejected with `queue-full`. */
export const MAX_QUEUE_TRANSACTIONS = 10_000;

/** The maximum number of bytes in one queue, which equals 20 entries of the maximum size. */
const MAX_QUEUE_BYTES = 32_000_000;

/**
 * The maximum size of a client's transaction. It leaves headroom for the fields that the leader later adds to a
 * service, such as its endpoint and update status. The largest allowed config still fits.
 */
export const MAX_REQUEST_BYTES = MAX_TRANSACTION_BYTES - 100_000;

/**
 * The maximum number of changes per entry. Applying this many and notifying loops and sessions blocks the event loop
 * for 5 ms.
 */
export const MAX_ENTRY_CHANGES = 256;

/** The commit timeout, after which proposals fail with `outcome-unknown`. It matches Swarm's request timeout. */
export const PROPOSE_TIMEOUT_MS = 20_000;

export interface ProposerOptions {
  readonly log: ReplicatedLog;
  readonly machine: StoreStateMachine;
  readonly view: View;
  readonly clock: Clock;
  /** Returns the store time for the next entry. */
  readonly storeNow: () => Instant;
  readonly nextTurn: NextTurn;
  /** Measures the time from proposing each entry until it is applied locally. */
  readonly timeCommit?: Stopwatch | undefined;
  /** Returns the share of each manager's heap limit that is in use. */
  readonly heapPercents?: () => ReadonlyMap<NodeId, number>;
}

interface Proposal {
  readonly kind: ProposalKind;
  readonly bytes: Uint8Array;
  readonly changes: number;
  readonly resolve: (outcome: Outcome) => void;
  readonly reject: (error: unknown) => void;
  /** Whether the promise has already been settled, for example by the caller's signal or a timeout. */
  isSettled: boolean;
  /** Removes the listener from the caller's signal. */
  detach: Cancel | undefined;
}

interface Queue {
  readonly items: Proposal[];
  bytes: number;
}

/**
 * Proposes transactions to the Raft log. This is the only way to change the store. Transactions that arrive while an
 * entry is in flight are batched into the next entry.
 *
 * A proposal resolves with its outcome: either it was applied, or a precondition failed. It rejects with a retryable
 * `RucheError` (such as `queue-full`, `log-disk-full` or `manager-stopping`) if it is certainly not in the Raft log. It
 * rejects with `outcome-unknown` if it may be, and then it must not be retried.
 */
export class Proposer {
  readonly #options: ProposerOptions;
  readonly #queues: Readonly<Record<ProposalKind, Queue>> = {
    request: { items: [], bytes: 0 },
    control: { items: [], bytes: 0 },
    status: { items: [], bytes: 0 },
  };
  #isSending = false;
  #isClosed = false;

  constructor(options: ProposerOptions) {
    this.#options = options;
  }

  /** Builds a transaction from the current view and submits it. Errors thrown by `build` propagate unchanged. */
  async update(build: (view: View, now: Instant) => Transaction, signal?: AbortSignal): Promise<Outcome> {
    signal?.throwIfAborted();
    return this.submit(build(this.#options.view, this.#options.storeNow()), 'request', signal);
  }

  /**
   * Rejects with `transaction-too-large` above the entry size limit, or above `MAX_REQUEST_BYTES` for a client. Rejects
   * with `feature-unavailable` if the transaction needs a higher feature level than the cluster has, and with
   * `manager-memory-full` if a client adds a config or secret while a manager is nearly out of memory.
   */
  async submit(transaction: Transaction, kind: ProposalKind, signal?: AbortSignal): Promise<Outcome> {
    const { view, heapPercents } = this.#options;
    checkFeatureLevel(view, transaction);
    if (kind === 'request' && heapPercents !== undefined) checkHeapCapacity(view, transaction, heapPercents);
    const queue = this.#queues[kind];
    const bytes = encodeTransaction(withTaskPatches(view, transaction));
    if (kind === 'request' && bytes.length > MAX_REQUEST_BYTES)
      throw storeError('transaction-too-large', {
        size: `${formatBytes(bytes.length)}`,
        limit: `${formatBytes(MAX_REQUEST_BYTES)}`,
      });
    const error = this.#admissionError(queue, bytes.length);
    if (error !== undefined) throw error;
    return new Promise((resolve, reject) => {
      const item: Proposal = {
        kind,
        bytes,
        changes: sizeOf(transaction),
        resolve,
        reject,
        isSettled: false,
        detach: undefined,
      };
      queue.items.push(item);
      queue.bytes += bytes.length;
      if (signal !== undefined) rejectOnAbort(signal, item, () => queue.items.includes(item));
      this.#wake();
    });
  }

  /**
   * Submits transactions in order, in one entry if they fit. Each has its own outcome. If they need several entries,
   * encoding is spread over several event loop turns.
   */
  async submitAll(transactions: readonly Transaction[], kind: ProposalKind): Promise<PromiseSettledResult<Outcome>[]> {
    const submitted: Promise<PromiseSettledResult<Outcome>>[] = [];
    let changes = 0;
    for (const transaction of transactions) {
      const size = sizeOf(transaction);
      if (changes > 0 && changes + size > MAX_ENTRY_CHANGES) {
        changes = 0;
        await this.#options.nextTurn();
      }
      changes += size;
      // Attach a handler now, because the proposal may be rejected before all others have been submitted.
      submitted.push(settled(this.submit(transaction, kind)));
    }
    return Promise.all(submitted);
  }

  /** Rejects queued control loop proposals when leadership ends, because the next leader makes its own decisions. */
  dropControlProposals(): void {
    this.#rejectQueued(raftError('not-leader'), ['control']);
  }

  /** Rejects all queued and future proposals. In-flight proposals still get their outcome. */
  close(): void {
    this.#isClosed = true;
    this.#rejectQueued(replicationError('manager-stopping'));
  }

  #admissionError(queue: Queue, bytes: number): Error | undefined {
    if (this.#isClosed) return replicationError('manager-stopping');
    const { role, leader } = this.#options.log.leadership();
    if (role !== 'leader' && leader === undefined) return storeError('no-leader');
    if (queue.items.length < MAX_QUEUE_TRANSACTIONS && queue.bytes + bytes <= MAX_QUEUE_BYTES) return undefined;
    return baseError('queue-full', { what: 'the cluster state', limit: queue.items.length });
  }

  #wake(): void {
    if (this.#isSending) return;
    this.#isSending = true;
    // Defer to a microtask, so that transactions submitted in the same turn share an entry.
    void Promise.resolve().then(() => this.#sendAll());
  }

  async #sendAll(): Promise<void> {
    for (let batch = this.#takeBatch(); batch.length > 0; batch = this.#takeBatch()) await this.#send(batch);
    // Clear the flag synchronously after finding the queues empty, so that the next submission restarts sending.
    this.#isSending = false;
  }

  async #send(batch: readonly Proposal[]): Promise<void> {
    const { log, machine, view, storeNow, timeCommit } = this.#options;
    const stopTimer = this.#startTimer(batch);
    const asLeader = batch.some(({ kind }) => kind === 'control');
    try {
      const epoch = view.cluster()?.Internal.Epoch ?? 1;
      const header = { epoch, storeTime: storeNow() };
      const transactions = batch.map(({ bytes }) => bytes);
      const committed = timeCommit?.();
      const { index } = await log.propose(joinEntry(header, transactions), asLeader);
      committed?.();
      const outcomes = machine.takeOutcomes(index);
      for (const [position, item] of batch.entries()) {
        const outcome = outcomes?.[position];
        if (outcome === undefined) settle(item, () => item.reject(replicationError('outcome-unknown')));
        else settle(item, () => item.resolve(outcome));
      }
    } catch (error) {
      if (batch.length > 1 && error instanceof RucheError && error.code === 'entry-inapplicable') {
        // Retry each transaction separately, so that only the invalid one is rejected.
        for (const item of batch) await this.#send([item]);
        return;
      }
      const lostLeadership = asLeader && error instanceof RucheError && error.code === 'not-leader';
      const rejected = lostLeadership ? batch.filter(({ kind }) => kind === 'control') : batch;
      for (const item of rejected) settle(item, () => item.reject(error));
      // Only control loop proposals require this manager to be the leader. Any leader can commit the rest.
      const others = batch.filter((item) => !rejected.includes(item));
      if (others.length > 0) await this.#send(others);
    } finally {
      stopTimer();
    }
  }

  /**
   * Keeps callers from blocking on an unresponsive Raft log. On timeout, in-flight proposals fail with
   * `outcome-unknown`, and queued ones, which were never sent, fail with `deadline-exceeded`. The timer repeats while
   * the log hangs, to release later callers.
   */
  #startTimer(batch: readonly Proposal[]): Cancel {
    const wait = (): Cancel =>
      this.#options.clock.after(PROPOSE_TIMEOUT_MS, () => {
        for (const item of batch) settle(item, () => item.reject(replicationError('outcome-unknown')));
        this.#rejectQueued(baseError('deadline-exceeded', { what: 'the change', timeoutMs: PROPOSE_TIMEOUT_MS }));
        cancel = wait();
      });
    let cancel = wait();
    return () => cancel();
  }

  #rejectQueued(error: Error, kinds = PROPOSAL_KINDS): void {
    for (const kind of kinds) {
      const queue = this.#queues[kind];
      queue.bytes = 0;
      for (const item of queue.items.splice(0)) settle(item, () => item.reject(error));
    }
  }

  /** Builds the next entry by taking transactions from the FIFO queues round-robin until a limit is reached. */
  #takeBatch(): readonly Proposal[] {
    const batch: Proposal[] = [];
    const taken: Record<ProposalKind, number> = { request: 0, control: 0, status: 0 };
    let changes = 0;
    let bytes = 0;
    for (let isFull = false, found = true; found && !isFull;) {
      found = false;
      for (const kind of PROPOSAL_KINDS) {
        const item = this.#queues[kind].items[taken[kind]];
        if (item === undefined) continue;
        const size = sizeInEntry(item.bytes);
        isFull =
          batch.length > 0 && (bytes + size > MAX_TRANSACTION_BYTES || changes + item.changes > MAX_ENTRY_CHANGES);
        if (isFull) break;
        found = true;
        taken[kind]++;
        if (item.isSettled) continue;
        batch.push(item);
        bytes += size;
        changes += item.changes;
      }
    }
    for (const kind of PROPOSAL_KINDS) this.#drop(kind, taken[kind]);
    return batch;
  }

  #drop(kind: ProposalKind, count: number): void {
    if (count === 0) return;
    const queue = this.#queues[kind];
    for (const { bytes } of queue.items.splice(0, count)) queue.bytes -= bytes.length;
    assert(queue.bytes >= 0, 'the byte count of a proposal queue must not be negative', { kind });
  }
}

async function settled<T>(promise: Promise<T>): Promise<PromiseSettledResult<T>> {
  const [result] = await Promise.allSettled([promise]);
  return result;
}

function settle(item: Proposal, complete: () => void): void {
  if (item.isSettled) return;
  item.isSettled = true;
  item.detach?.();
  complete();
}

/** On abort, a queued proposal is canceled, but the outcome of an in-flight proposal is unknown. */
function rejectOnAbort(signal: AbortSignal, item: Proposal, isQueued: () => boolean): void {
  const onAbort = () => {
    settle(item, () => item.reject(replicationError(isQueued() ? 'request-canceled' : 'outcome-unknown')));
  };
  if (signal.aborted) {
    onAbort();
    return;
  }
  signal.addEventListener('abort', onAbort, { once: true });
  item.detach = () => signal.removeEventListener('abort', onAbort);
}

/** Whether a proposal was rejected because the transaction itself is invalid, so that a retry cannot succeed. */
export function isPermanentRejection(reason: unknown): boolean {
  if (!(reason instanceof RucheError)) return false;
  const { code } = reason;
  return code === 'transaction-too-large' || code === 'entry-inapplicable' || code === 'feature-unavailable';
}
