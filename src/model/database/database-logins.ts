/**
 * The official images create their accounts from variables, but only in an empty data directory. A later change of those
 * variables therefore has no effect on the server, although the built-in dumps and the applications then use it.
 */

import { formatList } from '../../base/index.ts';
import { equalCanonical } from '../json/canonical.ts';
import { labelValue } from '../labels/lookup.ts';
import { type Payload, type PayloadKind, type PayloadObject, payloadOf, payloadText } from '../secret/payload.ts';
import { type PayloadFile, payloadFiles } from '../secret/payload-files.ts';
import type { ServiceSpec } from '../spec/service-spec.ts';
import { dataNameOf, mountAbove } from '../volume/local-volumes.ts';
import { databaseOf } from './database.ts';
import type { DatabaseName } from './database-server.ts';

export interface DatabaseLogin {
  readonly user: string;
  readonly password: string;
}

/** A login to try on a running server. */
export interface LoginAttempt extends DatabaseLogin {
  readonly server: DatabaseName;
  readonly directory: string;
}

/** The result is `unknown` if the server has not checked the password, or has refused the login for another reason. */
export type LoginResult = 'accepted' | 'rejected' | 'unknown';

export interface ChangedLogin {
  /** The names of the variables whose values have changed. */
  readonly variables: readonly string[];
  /** It is absent if only a node can know one of the values. */
  readonly login: DatabaseLogin | undefined;
}

/** Returns the content of a secret or a config. */
export type PayloadReader = (file: PayloadFile) => Payload | undefined;

export function payloadReader(store: { get(kind: PayloadKind, id: string): PayloadObject | undefined }): PayloadReader {
  return ({ kind, id }) => {
    const object = store.get(kind, id);
    return object && payloadOf(object);
  };
}

/** Describes the effect of changed variables that have not been tried on the server. */
export function describeChangedLogins(variables: readonly string[]): string {
  return `the image reads ${formatList(variables)} only when it creates the data, so logins and dumps with the new value fail unless the database already has it`;
}

interface Setting {
  readonly variable: string;
  /** If the value is not known, this is the template or the path from which a node gets it. */
  readonly value: string;
  readonly isKnown: boolean;
}

interface Account {
  readonly user: Setting;
  readonly password: Setting;
}

/**
 * Returns the logins that a new spec declares for the data of its predecessor, and that the predecessor does not.
 *
 * @param readAfter Reads the files of the new spec, if a rotation is about to change them.
 */
export function changedLogins(
  before: ServiceSpec,
  after: ServiceSpec,
  read: PayloadReader,
  readAfter = read,
): ChangedLogin[] {
  const database = databaseOf(after);
  if (database === undefined) return [];
  // A service from before version 0.7 has not recorded its database.
  const former = databaseOf(before) ?? database;
  const data = dataAt(after, database.directory);
  if (data === undefined || !equalCanonical(data, dataAt(before, former.directory))) return [];

  const earlier = accountsOf(before, database.name, read);
  return accountsOf(after, database.name, readAfter).flatMap(({ user, password }, at) => {
    const isUserChanged = user.value !== earlier[at]?.user.value;
    const isPasswordChanged = password.value !== earlier[at]?.password.value;
    // Many files drop the password once the data exists. Only the built-in dump of MariaDB and MySQL still needs it.
    const isNeeded = password.value !== '' || (user.value === 'root' && hasBuiltInDump(after));
    if (user.value === '' || !(isUserChanged || (isPasswordChanged && isNeeded))) return [];
    const variables = [...(isUserChanged ? [user.variable] : []), ...(isPasswordChanged ? [password.variable] : [])];
    const isKnown = user.isKnown && password.isKnown;
    return { variables, login: isKnown ? { user: user.value, password: password.value } : undefined };
  });
}

function hasBuiltInDump(spec: ServiceSpec): boolean {
  return labelValue(spec, 'ruche.backup.dump') && labelValue(spec, 'ruche.backup.command') === undefined;
}

/** Identifies the lasting storage that has a directory. */
function dataAt(spec: ServiceSpec, directory: string): readonly string[] | undefined {
  const mount = mountAbove(spec.TaskTemplate?.ContainerSpec?.Mounts ?? [], directory);
  return mount?.Source ? [dataNameOf(mount), mount.VolumeOptions?.Subpath ?? ''] : undefined;
}

/** Returns the same accounts in the same order for each spec. One that the spec does not declare has an empty user. */
function accountsOf(spec: ServiceSpec, name: DatabaseName, read: PayloadReader): Account[] {
  const prefixes = { PostgreSQL: ['POSTGRES'], MariaDB: ['MARIADB', 'MYSQL'], MySQL: ['MYSQL'] }[name];
  const setting = (suffix: string, value = ''): Setting => {
    const [found] = prefixes.flatMap((prefix) => findSetting(spec, `${prefix}_${suffix}`, read) ?? []);
    return found ?? { variable: `${prefixes[0]}_${suffix}`, value, isKnown: true };
  };
  if (name === 'PostgreSQL') {
    const password = setting('PASSWORD');
    // initdb reads only one line.
    const value = password.value.replace(/\r?(\n.*)?$/s, '');
    return [{ user: setting('USER', 'postgres'), password: { ...password, value } }];
  }
  const rootPassword = setting('ROOT_PASSWORD');
  return [
    { user: { ...rootPassword, value: 'root', isKnown: true }, password: rootPassword },
    { user: setting('USER'), password: setting('PASSWORD') },
  ];
}

/** Reads a variable, or the file that its `_FILE` form names. */
function findSetting(spec: ServiceSpec, variable: string, read: PayloadReader): Setting | undefined {
  const container = spec.TaskTemplate?.ContainerSpec ?? {};
  const readVariable = (name: string) =>
    container.Env?.findLast((entry) => entry.startsWith(`${name}=`))?.slice(name.length + 1);
  const value = readVariable(variable);
  if (value) return { variable, value, isKnown: !value.includes('{{') };

  const fileVariable = `${variable}_FILE`;
  const path = readVariable(fileVariable);
  if (!path) return undefined;
  const file = payloadFiles(container).find((each) => each.path === path);
  const payload = file && read(file);
  if (payload === undefined) return { variable: fileVariable, value: path, isKnown: false };
  // The entrypoints read the file with a command substitution, which drops the newlines at its end.
  const content = payloadText(payload).replace(/(?<!\n)\n+$/, '');
  return { variable: fileVariable, value: content, isKnown: !payload.IsTemplate };
}
