import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import {
  DATABASE_NAMES,
  findDataObstacle,
  formatServer,
  parseServer,
  releaseOf,
  serverOfFile,
} from './database-server.ts';

const part = fc.integer({ min: 0, max: 20 });
const server = fc
  .tuple(fc.constantFrom(...DATABASE_NAMES), part, part)
  .map(([name, major, minor]) => releaseOf(name, `${major}.${minor}.1`));

test.each([
  ['PG_VERSION', '17', 'PostgreSQL 17'],
  ['PG_VERSION', '9.6', 'PostgreSQL 9.6'],
  ['mariadb_upgrade_info', '11.8.2-MariaDB', 'MariaDB 11.8'],
  ['mysql_upgrade_info', '10.11.6-MariaDB', 'MariaDB 10.11'],
  ['mysql_upgrade_info', '5.5.64-MariaDB', 'MariaDB 5.5'],
  ['mysql_upgrade_info', '5.7.44', 'MySQL 5.7'],
  ['mysql_upgrade_history', '"version":"8.4.3"},{"date":"2026-01-01 00:00:00","version":"9.6.0"}]}', 'MySQL 9.6'],
  ['mysql.ibd', '', 'MySQL 8.0'],
])('%s with %j is from %s', (file, content, expected) => {
  expect(formatServer(serverOfFile(file, content) ?? expect.unreachable())).toBe(expected);
});

test('any string gives a release that survives being stored', async () => {
  const text = fc.oneof(fc.string(), fc.stringMatching(/^[\d.:]{0,9}$/));
  await fc.assert(
    fc.property(fc.constantFrom(...DATABASE_NAMES), text, (name, version) => {
      const release = releaseOf(name, version);
      expect(parseServer(formatServer(release))).toEqual(release);
    }),
  );
});

test('a release opens its own data, and two different ones never both open that of the other', async () => {
  await fc.assert(
    fc.property(server, server, (a, b) => {
      const isMutual = findDataObstacle(a, b) === undefined && findDataObstacle(b, a) === undefined;
      expect([findDataObstacle(a, a), isMutual]).toEqual([undefined, formatServer(a) === formatServer(b)]);
    }),
  );
});
