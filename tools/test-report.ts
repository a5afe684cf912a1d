// A vitest reporter that writes the results for the summary of `tools/test.ts` and records which files have passed.
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import type { Reporter, SerializedError, TestCase, TestModule, TestSuite, Vitest } from 'vitest/node';
import { logDirectoryOf } from '../test/support/daemon-logs.ts';
import { isFastTier } from '../test/support/tier.ts';
import { clearPassed, markPassed } from './test-suites.ts';

/** A test or a `describe` block that did not run. */
export interface Skip {
  readonly name: string;
  readonly tests: number;
  readonly reason: string;
}

export interface FileReport {
  /** The path relative to the repository. */
  readonly path: string;
  /** Whether every test passed or was skipped for a reason. */
  readonly ok: boolean;
  readonly passed: number;
  /** The location and the error of each failed test and hook, or the reason why the file could not be loaded. */
  readonly failures: readonly string[];
  readonly skips: readonly Skip[];
  /** The directory with the errors and the daemons' logs, if the file has failed. */
  readonly logs: string | undefined;
}

export interface TestReport {
  readonly files: readonly FileReport[];
  /** The errors that belong to no file. */
  readonly errors: readonly string[];
}

/** The environment variable that holds the path of the JSON report. */
export const REPORT_FILE = 'RUCHE_TEST_REPORT';

export default class ReportWriter implements Reporter {
  #vitest: Vitest | undefined;

  onInit(vitest: Vitest): void {
    this.#vitest = vitest;
  }

  /**
   * Prints a file's failures or records its pass as soon as it ends. An interrupted run then shows its errors and can be
   * resumed.
   */
  onTestModuleEnd(module: TestModule): void {
    const { path, ok, failures, logs } = reportOf(module);
    for (const failure of failures) process.stderr.write(`\nFAILED ${failure}\n\n`);
    if (logs !== undefined && ok) rmSync(logs, { recursive: true, force: true });
    if (logs !== undefined && !ok) {
      mkdirSync(logs, { recursive: true });
      writeFileSync(`${logs}/errors.txt`, failures.join('\n\n'));
    }
    // The fast tier tries fewer cases, so its passes do not count for the full tier.
    if (!ok || isFastTier) return;
    // The error may come from this file, and an interrupted run never reaches `onTestRunEnd`.
    if (this.#vitest?.state.getUnhandledErrors().length) return;
    if (isWhole(module)) markPassed(path);
  }

  onTestRunEnd(modules: readonly TestModule[], unhandled: readonly SerializedError[]): void {
    const file = process.env[REPORT_FILE];
    if (file === undefined) throw new Error(`${REPORT_FILE} must be set to the path of the report`);
    // An unhandled error can come from any of the files.
    if (unhandled.length > 0) clearPassed(modules.map(({ relativeModuleId }) => relativeModuleId));
    const report: TestReport = {
      files: modules.map(reportOf),
      errors: unhandled.map((error) => `unhandled error: ${formatError(error)}`),
    };
    writeFileSync(file, JSON.stringify(report));
  }
}

const NOT_REACHED = 'not reached, because a setup hook failed or the run was canceled';

function reportOf(module: TestModule): FileReport {
  const skips = skipsOf(module);
  // Tests that were skipped without a reason were canceled, or a setup hook failed.
  const isComplete =
    !['queued', 'pending'].includes(module.state()) && skips.every(({ reason }) => reason !== NOT_REACHED);
  return {
    path: module.relativeModuleId,
    ok: module.ok() && isComplete,
    passed: [...module.children.allTests('passed')].length,
    failures: failuresOf(module),
    skips,
    logs: logDirectoryOf(module.moduleId),
  };
}

/** Returns whether every test that applies has run. */
function isWhole(module: TestModule): boolean {
  return [...module.children.allTests('skipped')].every((test) => skippedScope(test)?.meta().isInapplicable);
}

/** Groups skipped tests under the outermost `describe` block that was skipped with a reason. */
function skipsOf(module: TestModule): Skip[] {
  // Nothing is missing if the fast tier leaves a test to the gate, so its summary does not list those.
  const isListed = (test: TestCase) => !(isFastTier && skippedScope(test)?.meta().isInapplicable);
  const groups = Map.groupBy(
    [...module.children.allTests('skipped')].filter(isListed),
    (test) => skippedScope(test) ?? module,
  );
  return Array.from(groups, ([scope, tests]) => ({
    name: scope.type === 'module' ? module.relativeModuleId : `${module.relativeModuleId} > ${scope.fullName}`,
    tests: tests.length,
    reason: scope.meta().skipReason ?? NOT_REACHED,
  }));
}

function skippedScope(task: TestCase | TestSuite): TestCase | TestSuite | undefined {
  const outer = task.parent.type === 'suite' ? skippedScope(task.parent) : undefined;
  return outer ?? (task.meta().skipReason === undefined ? undefined : task);
}

function failuresOf(module: TestModule): string[] {
  const format = (where: string, errors: readonly SerializedError[] = []) =>
    errors.map((error) => `${module.relativeModuleId}: ${where}\n${formatError(error)}`);
  return [
    ...format('top level', module.errors()),
    ...[...module.children.allSuites()].flatMap((suite) => format(suite.fullName, suite.errors())),
    ...[...module.children.allTests('failed')].flatMap((test) => format(test.fullName, test.result().errors)),
  ];
}

/** Formats an error with its diff, and without the stack frames of vitest itself. */
function formatError({ message, stack = '', diff, cause }: SerializedError): string {
  const lines = stack.split('\n').filter((line) => !/^\s+at .*\/node_modules\//.test(line));
  if (cause?.message !== undefined) lines.push(`Caused by: ${formatError(cause)}`);
  return [...(stack.includes(message) ? [] : [message]), ...lines, ...(typeof diff === 'string' ? [diff] : [])].join(
    '\n',
  );
}
