/** Compares the release of a database server with the one that has written a data directory. */

export const DATABASE_NAMES = ['PostgreSQL', 'MariaDB', 'MySQL'] as const;
export type DatabaseName = (typeof DATABASE_NAMES)[number];

export interface DatabaseServer {
  readonly name: DatabaseName;
  /** The part of the version that decides the format of the data, such as `17` or `11.8`. It is absent if it is unknown. */
  readonly version?: string | undefined;
}

/** Returns the release in a string such as `17`, `1:11.8.2+maria~ubu2404` or `8.4.3-1.el9`. */
export function releaseOf(name: DatabaseName, text: string): DatabaseServer {
  const [, major, minor] = /^(?:\d:)?(\d{1,3})(?!\d)(?:\.(\d{1,3})(?!\d))?/.exec(text.trim()) ?? [];
  if (major === undefined) return { name };
  if (name === 'PostgreSQL' && Number(major) >= 10) return { name, version: major };
  return minor === undefined ? { name } : { name, version: `${major}.${minor}` };
}

/** Returns a string such as `PostgreSQL 17`. */
export function formatServer({ name, version }: DatabaseServer): string {
  return version === undefined ? name : `${name} ${version}`;
}

/** The inverse of `formatServer`. */
export function parseServer(text: string): DatabaseServer | undefined {
  const [first, version = ''] = text.split(' ');
  const name = DATABASE_NAMES.find((each) => each === first);
  return name && releaseOf(name, version);
}

/** Returns the server that has written a file of a data directory, given the end of that file. */
export function serverOfFile(file: string, content: string): DatabaseServer | undefined {
  switch (file) {
    case 'PG_VERSION':
      return content === '' ? undefined : releaseOf('PostgreSQL', content);
    case 'mariadb_upgrade_info':
    case 'mysql_upgrade_info':
      return releaseOf(/^5\.[5-7]\.\d+(?!\d|-MariaDB)|^8\./.test(content) ? 'MySQL' : 'MariaDB', content);
    case 'mysql_upgrade_history':
      return releaseOf('MySQL', content.split('"version":"').at(-1) ?? '');
    // Only the releases of MySQL 8.0 have this file without a history.
    case 'mysql.ibd':
      return { name: 'MySQL', version: '8.0' };
    default:
      return undefined;
  }
}

/** Returns a negative number if `a` is older, and 0 if both are equal or one is unknown. */
export function compareReleases(a: DatabaseServer, b: DatabaseServer): number {
  if (a.version === undefined || b.version === undefined) return 0;
  return a.version.localeCompare(b.version, 'en', { numeric: true });
}

/**
 * Why a server cannot open a data directory.
 *
 * - `other-database`: another product has written it.
 * - `downgrade`: a later release has written it.
 * - `needs-upgrade`: it is from an earlier major version of PostgreSQL, which only a dump can carry over.
 * - `skips-release`: MySQL upgrades its data only from the previous long-term release.
 */
export type DataObstacle = 'other-database' | 'downgrade' | 'needs-upgrade' | 'skips-release';

/** The releases of MySQL that an upgrade must not skip. */
const MYSQL_STEPS = ['5.7', '8.0', '8.4', '9.7'].map((version) => ({ name: 'MySQL', version }) as const);

export function findDataObstacle(server: DatabaseServer, data: DatabaseServer): DataObstacle | undefined {
  if (server.name !== data.name) {
    const isOfOldMysql = data.name === 'MySQL' && data.version?.startsWith('5.');
    return server.name === 'MariaDB' && isOfOldMysql ? undefined : 'other-database';
  }
  const order = compareReleases(server, data);
  if (order < 0) return 'downgrade';
  if (order > 0 && server.name === 'PostgreSQL') return 'needs-upgrade';
  return findSkippedRelease(server, data) === undefined ? undefined : 'skips-release';
}

/** Returns the release that must run on the data before `server` can. */
export function findSkippedRelease(server: DatabaseServer, data: DatabaseServer): DatabaseServer | undefined {
  if (server.name !== 'MySQL') return undefined;
  return MYSQL_STEPS.find((step) => compareReleases(data, step) < 0 && compareReleases(step, server) < 0);
}
