import { embeddedError } from '../errors.ts';

/** The user and groups that a container's process runs as. */
export interface ResolvedUser {
  readonly uid: number;
  readonly gid: number;
  readonly additionalGids: readonly number[];
  /** The home directory from passwd, which Docker uses for HOME. */
  readonly home: string;
}

/** The contents of the image's /etc/passwd and /etc/group. A missing file is an empty string. */
export interface AccountFiles {
  readonly passwd: string;
  readonly group: string;
}

/** Docker rejects IDs of 2^31 and above, because not all Linux interfaces support them. */
const MAX_ID = 2 ** 31 - 1;

/** runc compares each additional group with each line of /etc/group, which takes minutes for long lists. */
const MAX_GROUPS = 1_024;

const parseRows = (text: string): string[][] => text.split('\n').map((line) => line.trim().split(':'));

const isNumeric = (text: string): boolean => /^\d+$/.test(text);

function parseId(text: string): number | undefined {
  return isNumeric(text) && Number(text) <= MAX_ID ? Number(text) : undefined;
}

/**
 * Resolves `user` or `user:group` against the image's account files.
 *
 * Each part is a name or a numeric ID, and an empty user means root. A number is never a name, or else an image could
 * map it to root. An ID needs no entry. Without an explicit group, a user in passwd gets its primary and supplementary
 * groups, and any other ID gets group 0.
 *
 * @param groups Additional groups, as for Docker's `--group-add`.
 */
export function resolveUser(user: string, groups: readonly string[], accounts: AccountFiles): ResolvedUser {
  const separator = user.indexOf(':');
  const userPart = separator < 0 ? user : user.slice(0, separator);
  const groupPart = separator < 0 ? '' : user.slice(separator + 1);
  const passwd = parseRows(accounts.passwd).filter((row) => row.length >= 4);
  const userKey = userPart === '' ? '0' : userPart;
  const entry = passwd.find(([name, , id]) => (isNumeric(userKey) ? id : name) === userKey);
  const uid = parseId(entry?.[2] ?? userKey);
  if (uid === undefined)
    throw embeddedError('container-user-unknown', {
      reason: isNumeric(userKey)
        ? `uids and gids must be in range 0-${MAX_ID}`
        : `unable to find user ${userKey}: no matching entries in passwd file`,
    });
  const groupRows = parseRows(accounts.group).filter((row) => row.length >= 3);
  // If several rows have the same name, the first one counts.
  const gidByName = new Map(groupRows.toReversed().map(([name, , id]) => [name, id]));
  const resolveGid = (group: string): number => {
    const gid = parseId(isNumeric(group) ? group : (gidByName.get(group) ?? ''));
    if (gid === undefined)
      throw embeddedError('container-user-unknown', {
        reason: `unable to find group ${group}: no matching entries in group file`,
      });
    return gid;
  };
  const gid = groupPart === '' ? (parseId(entry?.[3] ?? '0') ?? 0) : resolveGid(groupPart);
  const supplementary =
    groupPart === '' && entry !== undefined
      ? groupRows
          .filter((row) => (row[3] ?? '').split(',').includes(entry[0] ?? ''))
          .flatMap((row) => parseId(row[2] ?? '') ?? [])
      : [];
  // Include the primary group. Otherwise a process could drop it to bypass negative group permissions (CVE-2022-36109).
  const additional = new Set([gid, ...supplementary, ...groups.map(resolveGid)]);
  if (additional.size > MAX_GROUPS)
    throw embeddedError('container-user-unknown', {
      reason: `the user would be in ${additional.size} groups; use at most ${MAX_GROUPS}`,
    });
  return { uid, gid, additionalGids: [...additional], home: entry?.[5] || '/' };
}
