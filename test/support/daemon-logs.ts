// Keeps the logs of a test file's daemons beyond its cleanup. The reporter deletes them if the file passes.
import { appendFileSync, globSync, mkdirSync, readFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { LABS_DIRECTORY } from '../../src/lab/directory.ts';
import { ifExists } from '../../src/os/index.ts';

/** The environment variable that holds the directory for the logs of a step. Without it, no logs are kept. */
export const LOGS_DIRECTORY = 'RUCHE_TEST_LOGS';

let directory: string | undefined;

/** Returns the directory for the logs of the test file at this path. */
export function logDirectoryOf(testFile: string): string | undefined {
  const root = process.env[LOGS_DIRECTORY];
  return root && join(root, relative('test', testFile).replace(/\.test\.ts$/, ''));
}

/** Attributes all further logs of this process to a test file. */
export function keepLogsFor(testFile: string): void {
  directory = logDirectoryOf(testFile);
}

/** Appends to the log with this name. */
export function keepLog(name: string, content: string | Buffer): void {
  if (directory === undefined) return;
  mkdirSync(directory, { recursive: true });
  appendFileSync(join(directory, `${name}.log`), content);
}

/** Keeps the logs of a lab's hosts. Tests also remove labs that are missing or corrupt, so it does not parse the lab's record. */
export function keepLabLogs(name: string): void {
  if (directory === undefined) return;
  for (const record of globSync(`${LABS_DIRECTORY}/*/lab.json`)) {
    if (!ifExists(() => readFileSync(record, 'utf8'))?.includes(JSON.stringify(name))) continue;
    const cwd = dirname(record);
    for (const log of globSync('*/daemon.log', { cwd }))
      keepLog(`${name}-${dirname(log)}`, ifExists(() => readFileSync(join(cwd, log))) ?? '');
  }
}
