import { expect, test, vi } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import type { ContainerInspect } from '../../engine/index.ts';
import {
  SERVICE_ID_LABEL,
  SERVICE_NAME_LABEL,
  TASK_ID_LABEL,
  TASK_NAME_LABEL,
  type TaskTemplate,
} from '../../model/index.ts';
import { DataGuard } from './data-guard.ts';

const DATA = '/var/lib/postgresql/data';
const never = new AbortController().signal;
const POSTGRES = { Env: ['PG_MAJOR=15', `PGDATA=${DATA}`], Entrypoint: null, Cmd: ['postgres'] };
const REDIS = { Entrypoint: ['docker-entrypoint.sh'], Cmd: ['--appendonly', 'yes'] };
const volume = (Name: string, Destination = DATA) => [
  { Name, Source: `/volumes/${Name}/_data`, Destination, RW: true },
];
const hostPath = (Source: string, Destination = DATA) => [{ Source, Destination, RW: true }];

function task(service: string, slot: number, id: string) {
  const names = { [SERVICE_NAME_LABEL]: service, [TASK_NAME_LABEL]: `${service}.${slot}.${id}` };
  return { Labels: { [TASK_ID_LABEL]: id, [SERVICE_ID_LABEL]: service, ...names } };
}

type Fields = { Config?: object; [field: string]: unknown };

function container(Id: string, { Config = {}, ...fields }: Fields): ContainerInspect {
  const defaults = { Id, Name: `/${Id}`, Image: 'image', State: { Running: true }, Mounts: volume('data') };
  return { ...defaults, Config: { ...POSTGRES, ...Config }, ...fields } as unknown as ContainerInspect;
}

const created = (id: string, fields: Fields = {}) =>
  container(id, { ...fields, State: { Running: false }, Config: { ...task('db', 1, id), ...fields.Config } });

function node(...containers: ContainerInspect[]) {
  const engine = {
    inspectContainer: vi.fn(async (id: string) => containers.find(({ Id }) => Id === id)),
    listContainers: vi.fn(async () => containers),
    findImage: async () => ({ id: 'image', repoDigests: [], process: { Cmd: ['redis-server'] } }),
    findVolume: async (name: string) => ({
      driver: 'local',
      options: name === 'bound' ? { type: 'none', o: 'bind', device: '/srv/pg' } : {},
    }),
  };
  const guard = new DataGuard({ clock: new ManualClock(), engine });
  const start = (id: string, { ServiceLabels = {}, ReadOnly = false, run = () => Promise.resolve() } = {}) => {
    const Mounts = [{ Type: 'volume', Source: 'data', Target: DATA, ReadOnly }];
    const template = { ServiceLabels, Spec: { ContainerSpec: { Mounts } } } as unknown as TaskTemplate;
    return guard.startAlone(id as ContainerInspect['Id'], template, run, never);
  };
  return { engine, start };
}

const stopped = (Name: string) => ({ State: { Running: false }, HostConfig: { RestartPolicy: { Name } } });
const subpath = (Subpath: string) => ({ HostConfig: { Mounts: [{ Target: DATA, VolumeOptions: { Subpath } }] } });

test.each([
  ['the same volume', {}, {}],
  ['the same host path', { Mounts: hostPath('/srv/pg/') }, { Mounts: hostPath('/srv/pg') }],
  ['a parent path', { Mounts: hostPath('/srv/data') }, { Mounts: hostPath('/srv', '/var/lib/postgresql') }],
  ['the path to which its volume is bound', { Mounts: volume('bound') }, { Mounts: hostPath('/srv/pg') }],
  ['the volume, which starts again with the engine', {}, stopped('always')],
])('a database waits for another server on %s', async (_what, own, other) => {
  const run = vi.fn();
  const started = node(created('new', own), container('old-db-1', other)).start('new', { run });
  await expect(started).rejects.toThrow(/the container old-db-1 .*: docker stop old-db-1 && docker rm old-db-1$/);
  expect(run).not.toHaveBeenCalled();
});

test.each([
  ['a server with another volume', {}, { Mounts: volume('other') }],
  ['a server with another subpath', subpath('one'), subpath('two')],
  ['a stopped server', {}, stopped('unless-stopped')],
  ['a backup tool with the same image', {}, { Config: { Cmd: ['sleep', 'infinity'] } }],
  ['a server in another directory', {}, { Config: { Env: ['PG_MAJOR=15', `PGDATA=${DATA}/two`] } }],
  ['a server, if it is only a console itself', { Config: { Cmd: ['psql'] } }, {}],
])('a task starts beside %s', async (_what, own, other) => {
  const run = vi.fn();
  await node(created('new', own), container('other', other)).start('new', { run });
  expect(run).toHaveBeenCalledOnce();
});

const OVERLAP = { 'ruche.update.overlap': 'always' };

test.each([
  ['PostgreSQL', 'a one-off task', task('db-run-1', 0, 'old'), {}, 'data-in-use-by-service'],
  ['PostgreSQL', 'another replica', task('db', 2, 'old'), {}, 'data-in-use-by-replica'],
  ['PostgreSQL', 'its predecessor', task('db', 1, 'old'), OVERLAP, 'data-in-use-by-predecessor'],
  ['PostgreSQL', 'a task, as no database', task('other', 1, 'old'), { 'ruche.database': 'off' }, undefined],
  ['Redis', 'its renamed service', task('cache', 1, 'old'), OVERLAP, 'data-in-use-by-service'],
  ['Redis', 'its predecessor', task('db', 1, 'old'), {}, 'data-in-use-by-predecessor'],
  ['Redis', 'its predecessor, with an accepted overlap', task('db', 1, 'old'), OVERLAP, undefined],
  ['Redis', 'another replica', task('db', 2, 'old'), {}, undefined],
])('%s beside %s', async (store, _other, labels, ServiceLabels, code) => {
  const fields =
    store === 'Redis' ? { Config: { ...REDIS, Env: [] }, Mounts: volume('data', '/data') } : { Config: {} };
  const other = container('old', { ...fields, Config: { ...fields.Config, ...labels } });
  const result = node(created('new', fields), other).start('new', { ServiceLabels });
  expect(await result.catch((error) => error.code)).toBe(code);
});

test('of two servers that start at the same time, one waits', async () => {
  const { start } = node(created('a'), created('b', { Config: task('other', 1, 'b') }));
  const started = Promise.withResolvers<void>();
  const first = start('a', { run: () => started.promise });
  await expect(start('b')).rejects.toThrow('a task of db is a PostgreSQL server');
  started.resolve();
  await first;
});

test('a server waits while the node cannot list its containers', async () => {
  const { engine, start } = node(created('new'));
  engine.listContainers.mockRejectedValue(new Error('the engine hangs'));
  await expect(start('new', { run: () => expect.unreachable() })).rejects.toThrow('the engine hangs');
});

test('a task without writable data costs no call of the engine', async () => {
  const { engine, start } = node(created('new'));
  await start('new', { ReadOnly: true });
  expect(engine.inspectContainer).not.toHaveBeenCalled();
});
