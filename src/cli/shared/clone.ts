/** Follows a clone for `ruche exec --at`, `ruche deploy --rehearse` and `ruche backup drill`, and keeps its lease. */
import { constants } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { formatMs, messageOf } from '../../base/index.ts';
import { callApi, type DaemonAddress, fetchApi, responseError } from '../../client/index.ts';
import { type CloneInfo, v1 } from '../../contract/index.ts';
import { CLONE_LEASE_MS, isCloneOutcome } from '../../model/index.ts';
import { printable, printNote } from './output.ts';
import { retryDuringOutage } from './polling.ts';
import { progressPrinter } from './volumes/output.ts';

/** Several renewals in a row can fail before the lease ends. */
const RENEWAL_INTERVAL_MS = CLONE_LEASE_MS / 6;
const REQUEST_TIMEOUT_MS = 5_000;
const EVICTION_REPORT_MS = 5_000;
const EVICTION_POLL_MS = 250;
/** The command prints what it waits for after this time. */
const QUIET_MS = 2_000;
const SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const;

/** The manager may have to search the backup repository, or wait for registries and snapshots. */
export const CLONE_START_OPTIONS = { timeoutMs: 600_000 };

/** A clone that this process has started with a lease. It is canceled when this object is disposed, or on a signal. */
export class CloneSession implements AsyncDisposable {
  readonly #daemon: DaemonAddress;
  readonly #renewals: NodeJS.Timeout;
  #clone: CloneInfo;
  #closing: Promise<void> | undefined;

  constructor(daemon: DaemonAddress, clone: CloneInfo) {
    this.#daemon = daemon;
    this.#clone = clone;
    this.#renewals = setInterval(() => void this.#renew(), RENEWAL_INTERVAL_MS);
    for (const signal of SIGNALS) process.once(signal, this.#onSignal);
  }

  /** Shows the progress on the standard error, until the clone is open or has ended. */
  async follow(): Promise<CloneInfo> {
    const report = progressPrinter();
    const startedAt = performance.now();
    while (this.#clone.State !== 'open' && !isCloneOutcome(this.#clone.State)) {
      const { Name: name, Index: after, Progress } = this.#clone;
      if (Progress !== undefined && performance.now() - startedAt > QUIET_MS) report(`Clone: ${Progress}`);
      const read = () => fetchApi(this.#daemon, v1('GET /clones/{name}', { name, query: { after } }));
      this.#clone = await retryDuringOutage('clone', read);
    }
    return this.#clone;
  }

  /**
   * Returns why the cluster has ended the clone, if it has. It never rejects, because it only explains another error.
   *
   * @param wasKilled A node that evicts a clone kills its containers before the managers know, so this waits for them.
   */
  async findEnd(wasKilled = false): Promise<string | undefined> {
    const request = v1('GET /clones/{name}', { name: this.#clone.Name, query: {} });
    const deadline = performance.now() + (wasKilled ? EVICTION_REPORT_MS : 0);
    for (;;) {
      const response = await callApi(this.#daemon, request, { timeoutMs: REQUEST_TIMEOUT_MS }).catch(() => undefined);
      const reason = response?.ok ? response.body.Message : undefined;
      if (reason !== undefined || performance.now() >= deadline) return reason;
      await sleep(EVICTION_POLL_MS);
    }
  }

  /** Cancels the clone, and ends this process with a status. */
  abandon(status: number): void {
    void this[Symbol.asyncDispose]().then(() => process.exit(status));
  }

  /** Never rejects, because the cluster removes the clone anyway when its lease ends. */
  [Symbol.asyncDispose](): Promise<void> {
    clearInterval(this.#renewals);
    for (const signal of SIGNALS) process.off(signal, this.#onSignal);
    this.#closing ??= this.#cancel().catch((error: unknown) => {
      const outlook = `the cluster removes it about ${formatMs(CLONE_LEASE_MS)} from now`;
      printNote(printable(`Could not remove ${this.#clone.Name} (${messageOf(error)}); ${outlook}.`));
    });
    return this.#closing;
  }

  readonly #onSignal = (signal: NodeJS.Signals) => this.abandon(128 + constants.signals[signal]);

  async #cancel(): Promise<void> {
    if (isCloneOutcome(this.#clone.State)) return;
    const request = v1('POST /clones/{name}/cancel', { name: this.#clone.Name });
    const response = await callApi(this.#daemon, request, { timeoutMs: REQUEST_TIMEOUT_MS });
    if (!response.ok && response.status !== 404) throw responseError(response);
  }

  /** A failure needs no report here. If the lease ends, the clone is canceled with that reason. */
  async #renew(): Promise<void> {
    const request = v1('POST /clones/{name}/renew', { name: this.#clone.Name });
    await callApi(this.#daemon, request, { timeoutMs: REQUEST_TIMEOUT_MS }).catch(() => undefined);
  }
}
