import { assert, baseError, type Cancel, type Clock, type Instant, RucheError, type Stopwatch } from '../base/index.ts';
import { raftError } from '../raft/index.ts';
import { type NextTurn, type ReplicatedLog, replicationError, type StoreMachine } from '../replication/index.ts';
import {
  encodeTransaction,
  joinEntry,
  MAX_TRANSACTION_BYTES,
  type Outcome,
  sizeInEntry,
  sizeOf,
  storeError,
  type Transaction,
  type View,
} from '../store/index.ts';

/** Who proposes. Each kind waits in a lane of its own and gets its turn in every entry, so that none can keep the others out. */
export type Lane = 'request' | 'control' | 'status';

const lanes: readonly Lane[] = ['request', 'control', 'status'];

/** Transactions that may wait in one lane: about a second's worth. More are refused with `queue-full`. */
export const MAX_LANE_TRANSACTIONS = 10_000;

/** Bytes that may wait in one lane: 20 of the largest entries. */
export const MAX_LANE_BYTES = 32_000_000;

/**
 * Bytes of a transaction that a client asks for: what the leader notes on a service later, its endpoint and how its roll-out fares, must fit
 * an entry with it. The largest config does.
 */
export const MAX_REQUEST_BYTES = MAX_TRANSACTION_BYTES - 100_000;

/** Changes of one entry: to apply as many and tell loops and sessions takes 5 ms (bench `agents`), and nothing else runs meanwhile. */
export const MAX_ENTRY_CHANGES = 256;

/** How long an entry may take to commit, ms, before its proposers are told that its outcome is unknown. Swarm's limit of an action. */
export const PROPOSE_TIMEOUT_MS = 20_000;

export interface ProposerOptions {
  readonly log: ReplicatedLog;
  readonly machine: StoreMachine;
  readonly view: View;
  readonly clock: Clock;
  /** Store time for the next entry. */
  readonly storeNow: () => Instant;
  readonly nextTurn: NextTurn;
  /** Measures each entry from its proposal until it is applied here. */
  readonly timeCommit?: Stopwatch | undefined;
}

interface Item {
  readonly lane: Lane;
  readonly bytes: Uint8Array;
  readonly changes: number;
  readonly resolve: (outcome: Outcome) => void;
  readonly reject: (error: unknown) => void;
  /** Settled already: by the caller's signal or a timeout. */
  isDone: boolean;
  /** Leaves the caller's signal. */
  detach: Cancel | undefined;
}

interface Queue {
  readonly items: Item[];
  bytes: number;
}

/**
 * The one way to change the store. Transactions that arrive while an entry is on its way share the next one. A promise resolves with
 * what became of the transaction, applied or the precondition that failed; it rejects with a retryable `RucheError` when it is not in the log
 * (`queue-full`, `log-disk-full`, `manager-stopping`, …), or with `outcome-unknown` when it may be: then it must not be repeated.
 */
export class Proposer {
  readonly #options: ProposerOptions;
  readonly #queues: Readonly<Record<Lane, Queue>> = {
    request: { items: [], bytes: 0 },
    control: { items: [], bytes: 0 },
    status: { items: [], bytes: 0 },
  };
  #isSending = false;
  #isClosed = false;

  constructor(options: ProposerOptions) {
    this.#options = options;
  }

  /** Builds a transaction on the current view and submits it. What `build` throws comes out unchanged. */
  async update(build: (view: View, now: Instant) => Transaction, signal?: AbortSignal): Promise<Outcome> {
    signal?.throwIfAborted();
    return this.submit(build(this.#options.view, this.#options.storeNow()), 'request', signal);
  }

  /** Rejects with `transaction-too-large` where no entry can hold it, or what may come of it. */
  async submit(transaction: Transaction, lane: Lane, signal?: AbortSignal): Promise<Outcome> {
    const queue = this.#queues[lane];
    const bytes = encodeTransaction(transaction);
    if (lane === 'request' && bytes.length > MAX_REQUEST_BYTES)
      throw storeError('transaction-too-large', {
        size: `${bytes.length} bytes`,
        limit: `${MAX_REQUEST_BYTES} bytes`,
      });
    const refusal = this.#refusal(queue, bytes.length);
    if (refusal !== undefined) throw refusal;
    return new Promise((resolve, reject) => {
      const item: Item = {
        lane,
        bytes,
        changes: sizeOf(transaction),
        resolve,
        reject,
        isDone: false,
        detach: undefined,
      };
      queue.items.push(item);
      queue.bytes += bytes.length;
      if (signal !== undefined) giveUpOn(signal, item, () => queue.items.includes(item));
      this.#wake();
    });
  }

  /** Several in order, in one entry when they fit; each has its own outcome. More than an entry holds are encoded in several turns. */
  async submitAll(transactions: readonly Transaction[], lane: Lane): Promise<PromiseSettledResult<Outcome>[]> {
    const submitted: Promise<PromiseSettledResult<Outcome>>[] = [];
    let changes = 0;
    for (const transaction of transactions) {
      const size = sizeOf(transaction);
      if (changes > 0 && changes + size > MAX_ENTRY_CHANGES) {
        changes = 0;
        await this.#options.nextTurn();
      }
      changes += size;
      // Settled here, for it may be rejected before all are submitted.
      submitted.push(settled(this.submit(transaction, lane)));
    }
    return Promise.all(submitted);
  }

  /** A leadership is over: what its loops decided must not reach the log of the next one, which decides anew. */
  dropControl(): void {
    this.#rejectWaiting(raftError('not-leader'), ['control']);
  }

  /** Refuses what comes from now on and what waits; what is on its way gets its outcome. */
  close(): void {
    this.#isClosed = true;
    this.#rejectWaiting(replicationError('manager-stopping'));
  }

  #refusal(queue: Queue, bytes: number): Error | undefined {
    if (this.#isClosed) return replicationError('manager-stopping');
    const { role, leader } = this.#options.log.leadership();
    if (role !== 'leader' && leader === undefined) return storeError('no-leader');
    if (queue.items.length < MAX_LANE_TRANSACTIONS && queue.bytes + bytes <= MAX_LANE_BYTES) return undefined;
    return baseError('queue-full', { what: 'the cluster state', limit: queue.items.length });
  }

  #wake(): void {
    if (this.#isSending) return;
    this.#isSending = true;
    // In a later microtask: what is submitted in the same turn shares the entry.
    Promise.resolve().then(() => this.#sendAll());
  }

  async #sendAll(): Promise<void> {
    for (let batch = this.#takeBatch(); batch.length > 0; batch = this.#takeBatch()) await this.#send(batch);
    // In the same step as the look that found nothing, so that what is submitted next wakes it again.
    this.#isSending = false;
  }

  async #send(batch: readonly Item[]): Promise<void> {
    const { log, machine, view, storeNow, timeCommit } = this.#options;
    const stopTimer = this.#startTimer(batch);
    const asLeader = batch.some(({ lane }) => lane === 'control');
    try {
      const epoch = view.cluster()?.Internal.Epoch ?? 1;
      const header = { epoch, storeTime: storeNow() };
      const transactions = batch.map(({ bytes }) => bytes);
      const committed = timeCommit?.();
      const { index } = await log.propose(joinEntry(header, transactions), asLeader);
      committed?.();
      const outcomes = machine.takeOutcomes(index);
      for (const [at, item] of batch.entries()) {
        const outcome = outcomes?.[at];
        if (outcome === undefined) settle(item, () => item.reject(replicationError('outcome-unknown')));
        else settle(item, () => item.resolve(outcome));
      }
    } catch (error) {
      if (batch.length > 1 && error instanceof RucheError && error.code === 'entry-inapplicable') {
        // Only the transaction at fault is to be refused, not those that happened to share its entry.
        for (const item of batch) await this.#send([item]);
        return;
      }
      const isLate = asLeader && error instanceof RucheError && error.code === 'not-leader';
      const refused = isLate ? batch.filter(({ lane }) => lane === 'control') : batch;
      for (const item of refused) settle(item, () => item.reject(error));
      // Only the leader's own decisions are too late: the rest is for any leader.
      const others = batch.filter((item) => !refused.includes(item));
      if (others.length > 0) await this.#send(others);
    } finally {
      stopTimer();
    }
  }

  /**
   * A log that does not answer must not hold its callers: what is on its way may still come, what waits never went. Looks again as
   * long as the log hangs, for those who come meanwhile.
   */
  #startTimer(batch: readonly Item[]): Cancel {
    const wait = (): Cancel =>
      this.#options.clock.after(PROPOSE_TIMEOUT_MS, () => {
        for (const item of batch) settle(item, () => item.reject(replicationError('outcome-unknown')));
        this.#rejectWaiting(baseError('deadline-passed', { what: 'the change', timeoutMs: PROPOSE_TIMEOUT_MS }));
        cancel = wait();
      });
    let cancel = wait();
    return () => cancel();
  }

  #rejectWaiting(error: Error, of = lanes): void {
    for (const lane of of) {
      const queue = this.#queues[lane];
      queue.bytes = 0;
      for (const item of queue.items.splice(0)) settle(item, () => item.reject(error));
    }
  }

  /** The next entry: one transaction of each lane in turn, in the order of each lane, until a limit is reached. */
  #takeBatch(): readonly Item[] {
    const batch: Item[] = [];
    const taken: Record<Lane, number> = { request: 0, control: 0, status: 0 };
    let changes = 0;
    let bytes = 0;
    for (let isFull = false, found = true; found && !isFull; ) {
      found = false;
      for (const lane of lanes) {
        const item = this.#queues[lane].items[taken[lane]];
        if (item === undefined) continue;
        const size = sizeInEntry(item.bytes);
        isFull =
          batch.length > 0 && (bytes + size > MAX_TRANSACTION_BYTES || changes + item.changes > MAX_ENTRY_CHANGES);
        if (isFull) break;
        found = true;
        taken[lane]++;
        if (item.isDone) continue;
        batch.push(item);
        bytes += size;
        changes += item.changes;
      }
    }
    for (const lane of lanes) this.#drop(lane, taken[lane]);
    return batch;
  }

  #drop(lane: Lane, count: number): void {
    if (count === 0) return;
    const queue = this.#queues[lane];
    for (const { bytes } of queue.items.splice(0, count)) queue.bytes -= bytes.length;
    assert(queue.bytes >= 0, 'the bytes of a lane are those of its transactions', { lane });
  }
}

async function settled<T>(promise: Promise<T>): Promise<PromiseSettledResult<T>> {
  const [result] = await Promise.allSettled([promise]);
  return result;
}

function settle(item: Item, how: () => void): void {
  if (item.isDone) return;
  item.isDone = true;
  item.detach?.();
  how();
}

/** Lets the caller go when its signal fires: nothing was changed while the transaction waits; afterwards nobody can say. */
function giveUpOn(signal: AbortSignal, item: Item, isWaiting: () => boolean): void {
  const onAbort = () => {
    settle(item, () => item.reject(replicationError(isWaiting() ? 'request-cancelled' : 'outcome-unknown')));
  };
  if (signal.aborted) {
    onAbort();
    return;
  }
  signal.addEventListener('abort', onAbort, { once: true });
  item.detach = () => signal.removeEventListener('abort', onAbort);
}
