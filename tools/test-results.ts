// Collects the results of a test run for its summary.
import type { FileReport } from './test-report.ts';

export class TestResults {
  /** The number of passed steps that have no test files, such as the type check. Each counts as one test. */
  passedSteps = 0;
  /** The failures that belong to no file. */
  readonly errors: string[] = [];
  readonly skippedSuites: Array<{ readonly name: string; readonly reason: string }> = [];
  readonly #files = new Map<string, FileReport>();
  /** The failed runs of the files that passed when they were repeated. */
  readonly #flaky: FileReport[] = [];

  /**
   * Adds a run of a file. A repetition replaces the first run only if it has passed.
   *
   * @param platform Distinguishes runs of the same file that must each pass.
   */
  addFile(file: FileReport, platform?: string): void {
    const path = platform === undefined ? file.path : `${file.path} on ${platform}`;
    const first = this.#files.get(path);
    if (first !== undefined && !file.ok) return;
    if (first !== undefined) this.#flaky.push(first);
    this.#files.set(path, { ...file, path });
  }

  get failures(): readonly string[] {
    return [...[...this.#files.values()].flatMap(failuresWithLogs), ...this.errors];
  }

  /**
   * Repeats all failures, because CI systems often show only the end of the output. In the last line, a skipped suite
   * counts as one, because its tests were never collected.
   */
  summary(): string {
    const { failures, skippedSuites } = this;
    const files = [...this.#files.values()];
    const skips = files.flatMap((file) => file.skips);
    const skippedTests = skips.reduce((sum, skip) => sum + skip.tests, 0);
    const passed = files.reduce((sum, file) => sum + file.passed, this.passedSteps);
    const flaky = this.#flaky.length > 0 ? `, ${plural(this.#flaky.length, 'flaky file')}` : '';
    return [
      '',
      `Skipped ${plural(skippedSuites.length, 'suite')} and ${plural(skippedTests, 'test')}.`,
      ...skippedSuites.map(({ name, reason }) => `SKIPPED suite ${name}: ${reason}`),
      ...skips.map(({ name, tests, reason }) => `SKIPPED ${name} (${plural(tests, 'test')}): ${reason}`),
      ...this.#flaky.flatMap(failuresWithLogs).map((failure) => `\nFLAKY ${failure}`),
      ...failures.map((failure) => `\nFAILED ${failure}`),
      '',
      `${passed} passed, ${failures.length} failed, ${skippedSuites.length + skippedTests} skipped${flaky}\n`,
    ].join('\n');
  }
}

function failuresWithLogs({ failures, logs }: FileReport): readonly string[] {
  return logs === undefined ? failures : failures.map((failure) => `${failure}\nLogs: ${logs}`);
}

function plural(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? '' : 's'}`;
}
