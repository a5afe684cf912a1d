// A reporter of vitest: writes, as JSON, what `tools/test.ts` tells at the end of all tests.
import { writeFileSync } from 'node:fs';
import type { Reporter, SerializedError, TestModule } from 'vitest/node';

export interface TestReport {
  readonly passed: number;
  /** Where it failed, and why: tests, hooks, and files that could not be loaded. */
  readonly failures: readonly string[];
}

/** The variable that names the file. */
export const REPORT_FILE = 'RUCHE_TEST_REPORT';

export default class ReportWriter implements Reporter {
  onTestRunEnd(modules: readonly TestModule[], unhandled: readonly SerializedError[]): void {
    const file = process.env[REPORT_FILE];
    if (file === undefined) throw new Error(`${REPORT_FILE} has to name a file`);
    const report: TestReport = {
      passed: modules.reduce((sum, { children }) => sum + [...children.allTests('passed')].length, 0),
      failures: [...modules.flatMap(failuresOf), ...unhandled.map((error) => `outside the tests: ${textOf(error)}`)],
    };
    writeFileSync(file, JSON.stringify(report));
  }
}

function failuresOf(module: TestModule): string[] {
  const tell = (where: string, errors: readonly SerializedError[] = []) =>
    errors.map((error) => `${module.relativeModuleId}: ${where}\n${textOf(error)}`);
  return [
    ...tell('the file', module.errors()),
    ...[...module.children.allSuites()].flatMap((suite) => tell(suite.fullName, suite.errors())),
    ...[...module.children.allTests('failed')].flatMap((test) => tell(test.fullName, test.result().errors)),
  ];
}

/** With what differed, and without the lines of vitest's own code. */
function textOf({ message, stack = '', diff }: SerializedError): string {
  const lines = stack.split('\n').filter((line) => !line.includes('/node_modules/'));
  return [...(stack.includes(message) ? [] : [message]), ...lines, ...(typeof diff === 'string' ? [diff] : [])].join(
    '\n',
  );
}
