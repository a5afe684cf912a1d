import { expect, test } from 'vitest';
import type { Mount } from '../spec/container-spec.ts';
import { archivedMounts, hasUnconfirmedDump, mountsWithoutBackup } from './coverage.ts';

const data: Mount = { Type: 'volume', Source: 'data', Target: '/data' };
const files: Mount = { Type: 'volume', Source: 'files', Target: '/files' };
const hostPath: Mount = { Type: 'bind', Source: '/srv/db', Target: '/data' };
const DATABASE = { 'ruche.database.directory': '/data' };
const MARIADB = { ...DATABASE, 'ruche.database.server': 'MariaDB 11.4' };
const MYSQL = { ...DATABASE, 'ruche.database.server': 'MySQL 8.4' };
const postgres: Mount = { ...data, Target: '/var/lib/postgresql' };

const dumping = (Mounts: Mount[], labels: object = {}) => ({
  Labels: { 'ruche.backup.command': 'dump', 'ruche.backup.schedule': '@daily', ...labels },
  TaskTemplate: { ContainerSpec: { Mounts } },
});

test.each([
  [[data], {}, [data]],
  [[data], DATABASE, []],
  [[data], MARIADB, [data]],
  [[data], MYSQL, [data]],
  [[data], { ...MYSQL, 'ruche.backup.dump-only': 'true' }, []],
  [[files], DATABASE, [files]],
  [[data], { 'ruche.database.directory': '/data/pg' }, [data]],
  [[postgres], { 'ruche.database.directory': '/var/lib/postgresql/18/docker' }, []],
  [[data, files], DATABASE, [data, files]],
  [[data], { ...DATABASE, 'ruche.database': 'off' }, [data]],
  [[data], { ...DATABASE, 'ruche.backup.dump-only': 'false' }, [data]],
  [[data, files], { 'ruche.backup.dump-only': 'true' }, []],
])('beside the dump of %j with the labels %j, a backup has the files of %j', (mounts, labels, archived) => {
  expect(archivedMounts(dumping(mounts, labels))).toEqual(archived);
});

test('a dump does not stand for a volume that another service with backups writes to', () => {
  expect(archivedMounts(dumping([data], DATABASE), [dumping([data])])).toEqual([data]);
});

test.each([
  [{}, [hostPath]],
  [DATABASE, []],
  [MARIADB, [hostPath]],
  [{ 'ruche.backup.dump-only': 'true' }, []],
])('with a dump and the labels %j, a host path leaves %j without a backup', (labels, omitted) => {
  expect(mountsWithoutBackup(dumping([hostPath], labels))).toEqual(omitted);
});

test('a service of version 0.6 needs a choice only if its files were left out', () => {
  const specs = [dumping([data]), dumping([data, files]), dumping([data], { 'ruche.backup.dump-only': 'false' })];
  expect(specs.map(hasUnconfirmedDump)).toEqual([true, false, false]);
});
