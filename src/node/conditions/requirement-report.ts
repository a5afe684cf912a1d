import { type Clock, type Log, messageOf, sleep } from '../../base/index.ts';
import type { Finding } from '../../diagnostics/index.ts';
import { MAX_UNMET_REQUIREMENTS } from '../../model/index.ts';
import { toOneLine } from './monitor.ts';

/** An administrator who has applied a remedy sees the warning disappear within this time. */
export const RECHECK_INTERVAL_MS = 60_000;

export interface RequirementReportOptions {
  readonly clock: Clock;
  readonly log: Pick<Log, 'warn'>;
  readonly check: () => Promise<readonly Finding[]>;
  readonly onChange: () => void;
}

/** Holds what `ruche doctor` finds outdated on this node. It checks at the start, and then only until all requirements are met. */
export class RequirementReport {
  readonly #options: RequirementReportOptions;
  readonly #stopping = new AbortController();
  #unmet: readonly string[] = [];

  constructor(options: RequirementReportOptions) {
    this.#options = options;
  }

  /** One line for each unmet requirement, with its remedy. */
  get unmet(): readonly string[] {
    return this.#unmet;
  }

  /** Never rejects. */
  async run(): Promise<void> {
    const { clock, log, check, onChange } = this.#options;
    const { signal } = this.#stopping;
    try {
      for (;;) {
        const findings = (await check()).slice(0, MAX_UNMET_REQUIREMENTS);
        signal.throwIfAborted();
        const unmet = findings.map(({ name, detail, fix }) => toOneLine(`${name}: ${detail}. To fix it: ${fix}`));
        const hasChanged = unmet.join() !== this.#unmet.join();
        this.#unmet = unmet;
        if (hasChanged) onChange();
        if (unmet.length === 0) return;
        await sleep(clock, RECHECK_INTERVAL_MS, signal);
      }
    } catch (error) {
      if (!signal.aborted) log.warn({ reason: messageOf(error) }, "failed to check this node's requirements");
    }
  }

  stop(): void {
    this.#stopping.abort();
  }
}
