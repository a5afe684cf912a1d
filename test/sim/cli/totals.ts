import type { RunResult } from '../run.ts';
import { formatSeconds } from './report.ts';

/** Accumulates statistics over several runs. */
export class Totals {
  runs = 0;
  failed = 0;
  events = 0;
  virtualMs = 0;
  slowestConvergenceMs = 0;
  readonly counts = new Map<string, number>();
  readonly #startedAt = performance.now();

  add(result: RunResult): void {
    this.runs++;
    if (result.failure !== undefined) this.failed++;
    this.events += result.events;
    this.virtualMs += result.virtualMs;
    this.slowestConvergenceMs = Math.max(this.slowestConvergenceMs, result.settledMs ?? 0);
    for (const [name, count] of result.counts) this.counts.set(name, (this.counts.get(name) ?? 0) + count);
  }

  get elapsedMs(): number {
    return performance.now() - this.#startedAt;
  }

  format(): string {
    const rate = Math.round(this.events / Math.max(0.001, this.elapsedMs / 1000));
    return (
      `${this.runs} runs, ${this.failed} failed; ${(this.virtualMs / 60_000).toFixed(1)} virtual minutes in ${formatSeconds(this.elapsedMs)} s, ` +
      `${this.events} events, ${rate} events/s; slowest convergence after the last fault: ${formatSeconds(this.slowestConvergenceMs)} s\n`
    );
  }
}
