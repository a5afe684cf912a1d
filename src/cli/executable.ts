import { resolve } from 'node:path';

/** What runs this very program. */
export const ownCommand: readonly string[] = [process.execPath, ...process.execArgv, resolve(process.argv[1] ?? '')];

/** For a shell in which there is no `ruche`, as where npm runs it. */
export function aliasOfRuche(): string | undefined {
  return process.env.npm_lifecycle_event === undefined ? undefined : `alias ruche='${ownCommand.join(' ')}'`;
}
