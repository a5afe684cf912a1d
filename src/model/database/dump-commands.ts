/** Chooses the commands that write and load the dump of a service: those in its labels, or else the built-in ones. */
import { formatShellArgument } from '../../base/index.ts';
import { labelValue } from '../labels/lookup.ts';
import type { ServiceSpec } from '../spec/service-spec.ts';
import { databaseOf } from './database.ts';
import type { DatabaseName } from './database-server.ts';

export const DUMP_LABEL = 'ruche.backup.dump';

type Labeled = Pick<ServiceSpec, 'Labels'>;
export type DumpOrigin = 'own' | 'foreign';

/** A node defines these shell functions for a command that starts with one. See `src/volumes/host/dump.ts`. */
export type DatabaseFunction = 'ruche_postgresql' | 'ruche_mysql';

/** Returns the shell command for an action of a built-in script. */
export function databaseCommand(
  { name, directory }: { readonly name: DatabaseName; readonly directory: string },
  action: string,
  ...args: readonly string[]
): string {
  const program: DatabaseFunction = name === 'PostgreSQL' ? 'ruche_postgresql' : 'ruche_mysql';
  return [program, action, ...[directory, ...args].map(formatShellArgument)].join(' ');
}

/** Returns the command whose output each backup of a service saves. */
export function dumpCommandOf(spec: Labeled): string | undefined {
  const database = labelValue(spec, DUMP_LABEL) ? databaseOf(spec) : undefined;
  return labelValue(spec, 'ruche.backup.command') ?? (database && databaseCommand(database, 'dump'));
}

export const hasDump = (spec: Labeled): boolean => dumpCommandOf(spec) !== undefined;

/**
 * Returns the command that loads a dump. The built-in one does not know the format of the service's own command.
 *
 * @param origin After a `foreign` dump, which is from another stack, the built-in command keeps the server's passwords.
 */
export function loadCommandOf(spec: Labeled, origin: DumpOrigin = 'own'): string | undefined {
  const database = labelValue(spec, 'ruche.backup.command') === undefined ? databaseOf(spec) : undefined;
  return labelValue(spec, 'ruche.backup.restore-command') ?? (database && databaseCommand(database, 'load', origin));
}
