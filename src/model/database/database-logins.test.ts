import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import type { ServiceSpec } from '../spec/service-spec.ts';
import { changedLogins, type PayloadReader } from './database-logins.ts';

/** The ID of a secret is its content. */
const read: PayloadReader = ({ id }) => ({ ID: id, Data: Buffer.from(id).toString('base64'), IsTemplate: false });

function specOf(server: string, Env: string[], { secret = 'unused', volume = 'data', labels = {} } = {}): ServiceSpec {
  const File = { Name: 'password', UID: '0', GID: '0', Mode: 0o444 };
  const ContainerSpec = {
    Env,
    Mounts: [{ Type: 'volume', Source: volume, Target: '/data' } as const],
    Secrets: [{ SecretID: secret, SecretName: 'password', File }],
  };
  const Labels = { 'ruche.database.server': server, 'ruche.database.directory': '/data', ...labels };
  return { Labels, TaskTemplate: { ContainerSpec } };
}

test.each([
  ['PostgreSQL 18', 'POSTGRES_PASSWORD=a', 'POSTGRES_PASSWORD=b', 'POSTGRES_PASSWORD', 'postgres', 'b'],
  ['PostgreSQL 18', 'POSTGRES_PASSWORD=a', 'POSTGRES_PASSWORD=a POSTGRES_USER=app', 'POSTGRES_USER', 'app', 'a'],
  ['PostgreSQL 18', 'POSTGRES_USER=app', '', 'POSTGRES_USER', 'postgres', ''],
  ['MariaDB 11.8', 'MYSQL_ROOT_PASSWORD=a', 'MARIADB_ROOT_PASSWORD=b', 'MARIADB_ROOT_PASSWORD', 'root', 'b'],
  ['MySQL 8.4', 'MYSQL_USER=app MYSQL_PASSWORD=a', 'MYSQL_USER=app MYSQL_PASSWORD=b', 'MYSQL_PASSWORD', 'app', 'b'],
])('%s with %s gets a new login from "%s"', (server, before, after, variable, user, password) => {
  const changed = changedLogins(specOf(server, before.split(' ')), specOf(server, after.split(' ')), read);
  expect(changed).toEqual([{ variables: [variable], login: { user, password } }]);
});

test('a password that moves into a secret has changed only if its value has', async () => {
  const password = fc.stringMatching(/^[ab =$]{1,2}$/);
  const server = fc.constantFrom(['PostgreSQL 18', 'POSTGRES_PASSWORD'], ['MySQL 8.4', 'MYSQL_ROOT_PASSWORD']);
  const property = fc.asyncProperty(server, password, password, async ([name, variable], old, next) => {
    const before = specOf(name, [`${variable}=${old}`]);
    const after = specOf(name, [`${variable}_FILE=/run/secrets/password`], { secret: `${next}\n` });
    expect(changedLogins(before, after, read).map(({ login }) => login?.password)).toEqual(old === next ? [] : [next]);
  });
  await fc.assert(property, { seed: 1, numRuns: 300 });
});

test('a password in a mounted file is unknown', () => {
  const after = specOf('PostgreSQL 18', ['POSTGRES_PASSWORD_FILE=/host/password']);
  expect(changedLogins(after, after, read)).toEqual([]);
  expect(changedLogins(specOf('PostgreSQL 18', ['POSTGRES_PASSWORD=a']), after, read)).toEqual([
    { variables: ['POSTGRES_PASSWORD_FILE'], login: undefined },
  ]);
});

test('another volume can get any password', () => {
  const after = specOf('PostgreSQL 18', ['POSTGRES_PASSWORD=b'], { volume: 'other' });
  expect(changedLogins(specOf('PostgreSQL 18', ['POSTGRES_PASSWORD=a']), after, read)).toEqual([]);
});

test('the password of root can be dropped, unless the built-in dump needs it', () => {
  const before = specOf('MariaDB 11.8', ['MARIADB_ROOT_PASSWORD=a']);
  expect(changedLogins(before, specOf('MariaDB 11.8', []), read)).toEqual([]);
  const dumped = specOf('MariaDB 11.8', [], { labels: { 'ruche.backup.dump': 'true' } });
  expect(changedLogins(before, dumped, read)).toMatchObject([{ login: { user: 'root', password: '' } }]);
});
