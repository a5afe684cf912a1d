/** The users of `ruche.http.basic-auth`. See docs/design/ingress.md#route-options. */

export const MAX_USERS_PER_FILE = 100;
const MAX_PASSWORD_BYTES = 128;

/** The longest file, in characters of base64. It allows for comments. */
const MAX_DATA_LENGTH = 40_000;

const USER_LINE = /^([\w.@+-]{1,64}):(.+)$/;
const ANY_HASH = /^(\$\w+\$|\{\w+\})/;

/** HAProxy computes the hash for every request, and its thread does nothing else meanwhile. These take about 3 ms. */
const CHEAP_HASHES = [
  /^\$2[aby]\$0[45]\$[./A-Za-z0-9]{53}$/,
  /^\$5\$[./A-Za-z0-9]{1,16}\$[./A-Za-z0-9]{43}$/,
  /^\$6\$[./A-Za-z0-9]{1,16}\$[./A-Za-z0-9]{86}$/,
];

/** A password file as an ingress node receives it. */
export interface PasswordFile {
  /** The name of the secret. */
  readonly Secret: string;
  /** Its data in base64. It is empty if the node must forget the file. */
  readonly Data: string;
}

export interface BasicAuthUser {
  readonly name: string;
  /** One character for each byte. */
  readonly password: string;
  readonly isHashed: boolean;
}

/**
 * Parses the base64 data of a secret in the format of `htpasswd`, with plain or hashed passwords. An invalid file has no
 * users, and its problem never quotes it.
 */
export function parsePasswordFile(data: string): {
  readonly users: readonly BasicAuthUser[];
  readonly problem?: string;
} {
  const invalid = (problem: string) => ({ users: [], problem });
  if (data.length > MAX_DATA_LENGTH) return invalid('it is too large');
  const users: BasicAuthUser[] = [];
  for (const [index, line] of atob(data).split(/\r?\n/).entries()) {
    if (line.trim() === '' || line.startsWith('#')) continue;
    const place = `line ${index + 1}`;
    const [, name, password] = USER_LINE.exec(line) ?? [];
    if (name === undefined || password === undefined || password.includes('\0'))
      return invalid(`${place} must be USER:PASSWORD, with only letters, digits and _ . @ + - in the user name`);
    if (password.length > MAX_PASSWORD_BYTES)
      return invalid(`the password in ${place} has more than ${MAX_PASSWORD_BYTES} bytes`);
    const isHashed = ANY_HASH.test(password);
    if (isHashed && !CHEAP_HASHES.some((pattern) => pattern.test(password)))
      return invalid(
        `the hash in ${place} is unsupported or too slow: use the password itself, or "htpasswd -nB USER"`,
      );
    if (users.some((user) => user.name === name)) return invalid(`${place} repeats a user`);
    if (users.length === MAX_USERS_PER_FILE) return invalid(`it has more than ${MAX_USERS_PER_FILE} users`);
    users.push({ name, password, isHashed });
  }
  return users.length === 0 ? invalid('it has no users') : { users };
}
