import type { Clock, Instant } from '../../base/index.ts';
import type { PullProgress } from '../pull-options.ts';

/** Minimum interval between progress updates, so that a large layer does not flood the client's terminal. */
const MIN_INTERVAL_MS = 100;

export type ProgressCallback = (progress: PullProgress) => void;

/** Reports one layer's progress in Docker's format. Byte counts are throttled, but the final count is always sent. */
export class LayerProgress {
  readonly #id: string;
  readonly #report: ProgressCallback;
  readonly #clock: Clock;
  #nextReportAt: Instant = Number.NEGATIVE_INFINITY;

  constructor(id: string, report: ProgressCallback, clock: Clock) {
    this.#id = id;
    this.#report = report;
    this.#clock = clock;
  }

  reportStatus(status: string): void {
    this.#report({ id: this.#id, status, progressDetail: {} });
  }

  reportBytes(status: string, current: number, total: number): void {
    const now = this.#clock.now();
    if (now < this.#nextReportAt && current < total) return;
    this.#nextReportAt = now + MIN_INTERVAL_MS;
    this.#report({ id: this.#id, status, progressDetail: { current, total } });
  }
}
