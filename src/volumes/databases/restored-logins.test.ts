// @slow

import { expect, test } from 'vitest';
import { ComposeWorld } from '../../../test/support/control/compose-world.ts';
import { findOperation, planRestore } from '../../control/index.ts';
import { type ContainerId, type LoginAttempt, timestamp } from '../../model/index.ts';
import { outdatedLogins } from './outdated-logins.ts';
import { requireRestoredLogins } from './restored-logins.ts';

const dataDirectory = '/var/lib/postgresql/data';
const image = { volumes: [dataDirectory], database: 'PostgreSQL', databaseVersion: '17', dataDirectory } as const;
const volumes = [`data:${dataDirectory}`];

const withVariable = (POSTGRES_PASSWORD: string) => (world: ComposeWorld) =>
  world.up({ db: { volumes, environment: { POSTGRES_PASSWORD } } });

const withSecret = (world: ComposeWorld) =>
  world.up(
    { db: { volumes, secrets: ['pw'], environment: { POSTGRES_PASSWORD_FILE: '/run/secrets/pw' } } },
    { top: { secrets: { pw: { file: './pw' } } }, files: { pw: 'old' } },
  );

function rotate(world: ComposeWorld) {
  world.startRotation('new');
  world.finishOperation();
}

type Change = (world: ComposeWorld) => unknown;

/** Restores data that was saved between two changes. */
function restoreBetween(before: Change, after: Change) {
  const world = new ComposeWorld({ db: image });
  before(world);
  world.run(5);
  const snapshot = world.snapshot('db', 'files');
  world.run(5);
  after(world);
  world.startRestore(snapshot);
  world.work(30);
  const task = world.assignedTask(world.named('db').ID);
  const Status = { ...task.Status, ContainerStatus: { ContainerID: 'db' as ContainerId } };
  world.commit({ preconditions: [], changes: [{ kind: 'put', table: 'task', object: { ...task, Status } }] });
  const { Spec } = findOperation(world.view, 'op') ?? expect.unreachable();
  return { world, Spec };
}

/** Checks such data, which accepts only one password. */
function restore(before: Change, after: Change, accepted: string) {
  const { world, Spec } = restoreBetween(before, after);
  const tryLogin = async (_node: string, _container: string, { password }: LoginAttempt) =>
    password === accepted ? ('accepted' as const) : ('rejected' as const);
  const ports = { clock: world.clock, view: world.view, nodes: { tryLogin } };
  return requireRestoredLogins(ports, Spec, new AbortController().signal);
}

test.each([
  ['POSTGRES_PASSWORD', withVariable('old'), withVariable('new')],
  ['POSTGRES_PASSWORD_FILE', withSecret, rotate],
])('a restore fails if its data rejects a %s that has changed since', async (variable, before, after) => {
  await expect(restore(before, after, 'old')).rejects.toThrow(`shop_db rejects a login with the present ${variable},`);
  await expect(restore(before, after, 'new')).resolves.toBeUndefined();
});

test.each([
  ['variable', withVariable('old')],
  ['secret', withSecret],
])('a restore succeeds with a %s that was already outdated when the data was saved', async (_kind, before) => {
  await expect(restore(before, () => undefined, 'other')).resolves.toBeUndefined();
});

function changeLongAgo(world: ComposeWorld) {
  for (let release = 0; release < 12; release++)
    world.up({ db: { volumes, environment: { POSTGRES_PASSWORD: 'new', RELEASE: String(release) } } });
}

function changeAndReturn(world: ComposeWorld) {
  withVariable('new')(world);
  withVariable('old')(world);
}

test.each([
  ['has not changed', withVariable('old'), withVariable('old'), []],
  ['has changed', withVariable('old'), withVariable('new'), ['new']],
  ['has changed and returned', withVariable('old'), changeAndReturn, ['old']],
  ['has changed before the kept revisions', withVariable('old'), changeLongAgo, ['new']],
  ['has changed before the data was saved', changeAndReturn, () => undefined, []],
  ['has been rotated', withSecret, rotate, ['new']],
])('chooses the passwords to set if the variable %s', (_case, before, after, expected) => {
  const { world, Spec } = restoreBetween(before, after);
  const logins = outdatedLogins(world.view, Spec).flatMap((database) => database.logins);
  expect(logins.map(({ login }) => login?.password)).toEqual(expected);
});

type Request = Partial<Parameters<typeof planRestore>[1]>;

const stop = (world: ComposeWorld) =>
  world.updateByHand('db', (spec) => ({ ...spec, Mode: { Replicated: { Replicas: 0 } } }));

test.each<[string, Change, Request]>([
  ['a stopped service', stop, {}],
  ['another volume', () => undefined, { name: 'shop_copy' }],
  ['another stack', () => undefined, { stack: 'staging' }],
])('a restore into %s sets a changed password, but converts no files', (_case, prepare, request) => {
  const world = new ComposeWorld({ db: image });
  withVariable('old')(world);
  const snapshots = [world.snapshot('db', 'files')];
  world.run(5);
  withVariable('new')(world);
  prepare(world);
  const { spec } = planRestore(world.view, { snapshots, node: undefined, name: undefined, ...request });
  const expected = {
    volume: spec.Volumes[0]?.Volume.Name,
    needsOwnVersion: true,
    logins: [{ login: { password: 'new' } }],
  };
  expect(outdatedLogins(world.view, spec)).toMatchObject([expected]);
});

test('data from before the first deployment of a stack gets its passwords', () => {
  const world = new ComposeWorld({ db: image });
  const Time = timestamp(world.now);
  world.run(5);
  withVariable('new')(world);
  const snapshots = [{ ...world.snapshot('db', 'files'), Time }];
  const { spec } = planRestore(world.view, { snapshots, node: undefined, name: undefined });
  expect(outdatedLogins(world.view, spec)).toMatchObject([{ logins: [{ login: { password: 'new' } }] }]);
});
