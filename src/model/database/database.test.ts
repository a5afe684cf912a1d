import { expect, test } from 'vitest';
import type { ContainerSpec } from '../spec/container-spec.ts';
import { findDataDirectory, recognizeDatabase } from './database.ts';

const official = (variable: string, server: string) => ({
  Env: ['PATH=/bin', variable],
  Entrypoint: ['docker-entrypoint.sh'],
  Cmd: [server],
});
const postgres = official('PG_MAJOR=16', 'postgres');
const withContainer = (ContainerSpec: ContainerSpec) => ({ TaskTemplate: { ContainerSpec } });

test.each([
  ['PostgreSQL', postgres],
  ['MariaDB', official('MARIADB_VERSION=1:11.4.2', 'mariadbd')],
  ['MariaDB', official('MARIADB_VERSION=1:10.5.25', 'mysqld')],
  ['MySQL', official('MYSQL_MAJOR=8.4', 'mysqld')],
  [undefined, official('OLD_PG_MAJOR=16', 'postgres')],
  [undefined, { Env: postgres.Env, Entrypoint: ['/init.sh'] }],
  [undefined, {}],
])('an image is recognized as %s', (name, image) => {
  expect(recognizeDatabase({}, image)).toBe(name);
});

test.each<[ContainerSpec, boolean]>([
  [{ Args: ['-c', 'max_connections=200'] }, true],
  [{ Args: ['postgres', '-c', 'fsync=on'] }, true],
  [{ Args: ['bash', '-c', 'chown -R postgres /certs && exec docker-entrypoint.sh -c ssl=on'] }, true],
  [{ Command: ['sh', '-ec', 'rm -f pid\nTZ=UTC exec gosu postgres "/usr/lib/postgresql/16/bin/postgres"'] }, true],
  [{ Command: ['tini', '--', '/custom-entrypoint.sh'], Args: ['postgres'] }, true],
  [{ Command: ['docker-entrypoint.sh'] }, false],
  [{ Args: ['psql', '-h', 'postgres', '-U', 'postgres'] }, false],
  [{ Args: ['gosu', 'postgres', 'psql'] }, false],
  [{ Args: ['sh', '-c', 'while :; do pg_dump -U postgres postgres | gzip > /dump; sleep 1d; done'] }, false],
])('the command %j starts the server: %s', (container, isServer) => {
  expect(recognizeDatabase(withContainer(container), postgres) !== undefined).toBe(isServer);
});

test('only the variables of the image count, and a label opts out', () => {
  expect(recognizeDatabase(withContainer({ Env: postgres.Env }), { Cmd: ['postgres'] })).toBeUndefined();
  expect(recognizeDatabase({ Labels: { 'ruche.database': 'off' } }, postgres)).toBeUndefined();
});

test.each<[ContainerSpec, string | undefined]>([
  [{}, '/var/lib/postgresql/data'],
  [{ Env: ['PGDATA=/data//pg/'] }, '/data/pg'],
  [{ Env: ['PGDATA=/data'], Args: ['postgres', '-D', '/other'] }, '/other'],
  [{ Args: ['psql'] }, undefined],
])('with %j, the data of PostgreSQL is in %s', (container, directory) => {
  expect(findDataDirectory(withContainer(container), postgres)).toBe(directory);
});

test('the data of MySQL is where its option says', () => {
  const spec = withContainer({ Args: ['--datadir=/data'] });
  expect(findDataDirectory(spec, official('MYSQL_MAJOR=8.4', 'mysqld'))).toBe('/data');
});
