import { Semaphore } from '../../../base/index.ts';
import type { Health } from '../health/health.ts';
import type { LogKeeper } from '../logs/rotator.ts';
import type { Journal } from './journal.ts';
import { Readers } from './readers.ts';
import type { ContainerPhase, ContainerRecord, ExitedPhase } from './record.ts';

/**
 * A container while the daemon runs: its record and who waits for it. The record in memory is never ahead of the one on disk, but for
 * an end that the disk refused.
 * Changes of phase are made within `turns`, one at a time.
 */
export class Container {
  readonly turns = new Semaphore(1);
  readonly bundle: string;
  /** While it runs and its log is kept. */
  logKeeper: LogKeeper | undefined;
  /** While it runs and has a check; the last verdict after it has ended. */
  health: Health | undefined;
  /** What its last run left could not be cleaned away: done again before it starts or goes. */
  isUntidy = false;
  /** Restarts under way: the end between stop and start is none to those who clean up. */
  restarts = 0;
  /** Its last start did not come to a run. */
  hasFailedToStart = false;
  /** Attached clients. */
  readonly readers = new Readers();
  /** Clients of the next run, who are to be there before its first process is let go. */
  readonly #expecting = new Set<() => Promise<void>>();
  /** Clients that are told when the phase changes. */
  readonly #watchers = new Set<() => void>();
  readonly #journal: Journal;
  #record: ContainerRecord;
  #isBeingRemoved = false;
  #isGone = false;
  #isSaved = true;
  #lastExitCode = 0;

  constructor(record: ContainerRecord, journal: Journal) {
    this.#record = record;
    this.#noteExitCode(record.state);
    this.#journal = journal;
    this.bundle = journal.bundle(record.id);
  }

  get record(): ContainerRecord {
    return this.#record;
  }

  /** Of the last run that ended or could not begin; 0 when there was none. Outlives the removal. */
  get lastExitCode(): number {
    return this.#lastExitCode;
  }

  get isRunning(): boolean {
    return this.#record.state.kind === 'running';
  }

  /** It runs, and its processes stand still. */
  get isPaused(): boolean {
    const { state } = this.#record;
    return state.kind === 'running' && state.isPaused === true;
  }

  /** Somebody removes it: nothing starts it any more. */
  get isBeingRemoved(): boolean {
    return this.#isBeingRemoved;
  }

  /** Removed, also from disk. */
  get isGone(): boolean {
    return this.#isGone;
  }

  get logDirectory(): string {
    return `${this.bundle}/logs`;
  }

  /** False after an end that the disk refused: what the run has left must stay, for from that the next daemon learns it. */
  get isSaved(): boolean {
    return this.#isSaved;
  }

  /** Makes the phase durable, then true; `announce` comes before anybody who waits for it goes on. */
  async become(state: ContainerPhase, announce?: () => void): Promise<void> {
    const next = { ...this.#record, state };
    await this.#journal.write(next);
    this.#isSaved = true;
    this.#take(next, announce);
  }

  /** As `become`, for an end: that is true also where it can't be written. `refused` is told why. */
  async end(state: ExitedPhase, refused: (cause: unknown) => void, announce?: () => void): Promise<void> {
    const next = { ...this.#record, state };
    try {
      await this.#journal.write(next);
      this.#isSaved = true;
    } catch (cause) {
      this.#isSaved = false;
      refused(cause);
    }
    this.#take(next, announce);
  }

  /** Writes down an end that was refused. */
  async save(): Promise<void> {
    await this.#journal.write(this.#record);
    this.#isSaved = true;
  }

  /** Resolves when the new name is durable. */
  async rename(name: string): Promise<void> {
    const next = { ...this.#record, name };
    await this.#journal.write(next);
    this.#isSaved = true;
    this.#record = next;
  }

  #take(record: ContainerRecord, announce?: () => void): void {
    this.#record = record;
    this.#noteExitCode(record.state);
    announce?.();
    this.#tell();
  }

  beginRemoval(): void {
    this.#isBeingRemoved = true;
  }

  /** Whoever waited for this removal may try. */
  giveUpRemoval(): void {
    this.#isBeingRemoved = false;
    this.#tell();
  }

  /** Not journalled: the directory's new name is what says so. */
  markRemoving(): void {
    this.#record = { ...this.#record, state: { kind: 'removing' } };
    this.#tell();
  }

  markGone(): void {
    this.#isGone = true;
    this.#tell();
  }

  /** Calls back at every change of phase; returns how to take it back. */
  watch(onChange: () => void): () => void {
    this.#watchers.add(onChange);
    return () => this.#watchers.delete(onChange);
  }

  /** Has the next run wait for `join` when its monitor is there; returns how to take it back. */
  whenMade(join: () => Promise<void>): () => void {
    this.#expecting.add(join);
    return () => this.#expecting.delete(join);
  }

  /** To be called between the making of a run and its release. A client that fails to join is told so by its own means. */
  async joined(onFailure: (cause: unknown) => void): Promise<void> {
    const expected = [...this.#expecting];
    this.#expecting.clear();
    await Promise.all(expected.map((join) => join().catch(onFailure)));
  }

  /** Resolves when `holds` is true, now or after a change; rejects when `signal` aborts. */
  until(holds: () => boolean, signal?: AbortSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      if (holds()) return resolve();
      if (signal?.aborted) return reject(signal.reason);
      const finish = (end: () => void): void => {
        release();
        signal?.removeEventListener('abort', onAbort);
        end();
      };
      const onAbort = (): void => finish(() => reject(signal?.reason));
      const release = this.watch(() => {
        if (holds()) finish(resolve);
      });
      signal?.addEventListener('abort', onAbort);
    });
  }

  #noteExitCode(state: ContainerPhase): void {
    if (state.kind === 'exited') this.#lastExitCode = state.exitCode;
    else if (state.kind === 'created') this.#lastExitCode = state.exitCode ?? 0;
  }

  #tell(): void {
    for (const watcher of [...this.#watchers]) watcher();
  }
}
