import { resolve } from 'node:path';

/** The command line that runs this executable. */
export const selfCommand: readonly string[] = [process.execPath, ...process.execArgv, resolve(process.argv[1] ?? '')];

/** Returns a shell alias for `ruche` when it was started through npm and is therefore not on the PATH. */
export function shellAlias(): string | undefined {
  return process.env.npm_lifecycle_event === undefined ? undefined : `alias ruche='${selfCommand.join(' ')}'`;
}
