import { expect, test } from 'vitest';
import { ComposeWorld, POSTGRES } from '../../../../../test/support/control/compose-world.ts';
import { Labels } from '../../../../../test/support/control/stack-world.ts';
import { payloadOf } from '../../../../model/index.ts';
import { serviceCreation } from '../../../services/writes/index.ts';
import { trashedStacks } from '../../../volumes/records/index.ts';
import { canRollBack, hasItsPayloads } from '../plan/rollback/rollback-target.ts';
import { keptVolumeWarnings, nextRestoreWrite } from '../trash.ts';
import {
  payloadRestore,
  removedPayloads,
  requestedPayloadCreation,
  requestedPayloadRemoval,
  trashedSuccessor,
} from './removed-payloads.ts';

const db = { volumes: [`data:${POSTGRES.dataDirectory}`], secrets: ['pw'] };

function deploy(world: ComposeWorld, data = {}): string {
  world.up({ db }, { top: { secrets: { pw: { file: './pw' } }, volumes: { data } }, files: { pw: 'first' } });
  const [{ SecretID = '' } = {}] = world.containerOf('db').Secrets ?? [];
  return atob(payloadOf(world.view.get('secret', SecretID) ?? expect.unreachable()).Data);
}

function removeWithDocker(world: ComposeWorld): void {
  world.removeService(world.named('db').ID);
  for (const secret of [...world.view.list('secret')])
    world.commit(requestedPayloadRemoval(world.view, 'secret', secret, world.clock.now()));
  world.run(30);
}

const removeWithRuche = (world: ComposeWorld) => world.remove();

test.each([
  ['docker', 'its own', [removeWithDocker], {}],
  ['docker and then ruche', 'its own', [removeWithDocker, removeWithRuche], {}],
  ['docker', 'an external', [removeWithDocker], { external: true }],
  ['ruche', 'an external', [removeWithRuche], { external: true }],
])('a stack that %s has removed keeps its rotation for %s volume', (_client, _volume, removals, data) => {
  const world = new ComposeWorld({ db: POSTGRES });
  const volumes = [{ Name: 'data', NodeID: [...world.view.list('node')][0]?.ID, Labels: {} }];
  if ('external' in data) Object.assign(world.volumeInputs?.inventory ?? {}, { volumes });
  deploy(world, data);
  world.startRotation('rotated');
  world.finishOperation();
  for (const remove of removals) remove(world);
  expect(deploy(world, data)).toBe('rotated');
  expect(Array.from(world.view.list('secret'), ({ Internal }) => Internal.IsHidden)).toEqual([undefined]);
});

function create(world: ComposeWorld, Name: string, content: string, Labels = {}): string {
  const spec = { Name, Labels, Data: btoa(content) };
  for (;;) {
    const { id, transaction, isFinal } = requestedPayloadCreation(world.view, 'secret', spec, world.context);
    world.commit(transaction);
    if (isFinal) return id;
  }
}

function remove(world: ComposeWorld, name: string): void {
  const [secret = expect.unreachable()] = world.view.byName('secret', name);
  world.commit(requestedPayloadRemoval(world.view, 'secret', secret, world.clock.now()));
}

const removedContents = ({ view }: ComposeWorld) =>
  removedPayloads(view).map(({ payload }) => atob(payloadOf(payload).Data));

/** Creates a service through the Docker API, and returns the content of its secret. */
function contentInService(world: ComposeWorld, SecretName: string): string {
  const [{ ID } = expect.unreachable()] = world.view.byName('secret', SecretName);
  const Secrets = [{ SecretID: ID, SecretName, File: { Name: 'pw', UID: '0', GID: '0', Mode: 0o444 } }];
  const spec = { TaskTemplate: { ContainerSpec: { Image: 'app:1', Secrets } } };
  const write = serviceCreation(world.view, { spec, credentials: undefined, permissions: undefined }, world.context);
  world.commit(write.transaction);
  world.run(10);
  const [used] = world.view.get('service', write.id)?.Spec.TaskTemplate?.ContainerSpec?.Secrets ?? [];
  return atob(payloadOf(world.view.get('secret', used?.SecretID ?? '') ?? expect.unreachable()).Data);
}

test('a rollback brings a stack back with its secret after docker has removed both', () => {
  const world = new ComposeWorld({ db: POSTGRES });
  deploy(world);
  removeWithDocker(world);
  expect(removedPayloads(world.view)).toMatchObject([{ trashed: undefined }]);
  expect([canRollBack(world.view, world.stack), hasItsPayloads(world.view, world.stack, 1)]).toEqual([true, true]);
  expect(world.rollBack(1).State).toBe('succeeded');
  expect(removedPayloads(world.view)).toEqual([]);
});

test('docker can create the secret of a removed stack again, and other content moves the old one to the trash', () => {
  const world = new ComposeWorld({ db: POSTGRES });
  deploy(world);
  const [{ ID } = expect.unreachable()] = world.view.list('secret');
  removeWithDocker(world);
  expect(() => create(world, 'shop_pw', 'first')).toThrow('still needs it');
  expect(create(world, 'shop_pw', 'first', Labels)).toBe(ID);
  remove(world, 'shop_pw');
  expect(create(world, 'shop_pw', 'second', Labels)).not.toBe(ID);
  expect(removedContents(world)).toEqual(['first']);
});

test('a removed secret returns from the trash once its name is free', () => {
  const world = new ComposeWorld();
  create(world, 'key', 'only copy');
  remove(world, 'key');
  create(world, 'key', 'mistake');
  const [removed = expect.unreachable()] = removedPayloads(world.view);
  expect(() => payloadRestore(world.view, removed)).toThrow('another secret key');
  remove(world, 'key');
  world.commit(payloadRestore(world.view, removed));
  expect([contentInService(world, 'key'), removedContents(world)]).toEqual(['only copy', ['mistake']]);
});

test.each([
  ['its name', [], {}],
  ['the removal of the new version', ['key.v2'], {}],
  ['its file, after the removal of its stack', ['key', 'key.v2'], Labels],
])('%s does not bring back a content that a rotation has replaced', (_cause, removals, labels) => {
  const world = new ComposeWorld();
  create(world, 'key', 'leaked', labels);
  world.startRotation('rotated');
  world.finishOperation();
  for (const name of removals) remove(world, name);
  if (removals.includes('key')) create(world, 'key', 'leaked', labels);
  expect(contentInService(world, 'key')).toBe('rotated');
});

test('a hidden rotation goes to the trash with the last version that it has replaced', () => {
  const world = new ComposeWorld();
  create(world, 'key', 'leaked');
  world.startRotation('rotated');
  world.finishOperation();
  for (const name of ['key.v2', 'key']) remove(world, name);
  expect([world.view.count('secret'), removedContents(world).sort()]).toEqual([0, ['leaked', 'rotated']]);
});

test('an outdated version returns from the trash together with its rotation', () => {
  const world = new ComposeWorld();
  create(world, 'key', 'leaked');
  world.startRotation('rotated');
  world.finishOperation();
  for (const name of ['key', 'key.v2']) remove(world, name);
  const outdated =
    removedPayloads(world.view).find(({ payload }) => payload.Spec.Name === 'key') ?? expect.unreachable();
  world.commit(payloadRestore(world.view, trashedSuccessor(world.view, outdated) ?? expect.unreachable()));
  expect(trashedSuccessor(world.view, outdated)).toBeUndefined();
  world.commit(payloadRestore(world.view, outdated));
  expect(contentInService(world, 'key')).toBe('rotated');
});

test.each([
  ['leaked', ['secret:shop_pw']],
  ['rotated', []],
  ['new', []],
])('a stack that is in the trash with a rotation asks about the content %s only if that was replaced', (pw, asked) => {
  const world = new ComposeWorld({ web: {} });
  const release = (pw: string) =>
    world.up({ web: { secrets: ['pw'] } }, { top: { secrets: { pw: { file: './pw' } } }, files: { pw } }).omissions;
  release('leaked');
  world.startRotation('rotated');
  world.finishOperation();
  world.remove();
  expect([release(pw), release(pw)]).toEqual([asked, []]);
});

test('the docker CLI cannot bring back a replaced content while its stack is in the trash', () => {
  const world = new ComposeWorld({ web: {} });
  world.up({ web: { secrets: ['pw'] } }, { top: { secrets: { pw: { file: './pw' } } }, files: { pw: 'leaked' } });
  world.startRotation('rotated');
  world.finishOperation();
  world.remove();
  create(world, 'shop_pw', 'leaked', Labels);
  expect(() => contentInService(world, 'shop_pw')).toThrow('had been replaced before its stack was removed');
  remove(world, 'shop_pw');
  create(world, 'shop_pw', 'rotated', Labels);
  expect(contentInService(world, 'shop_pw')).toBe('rotated');
});

test('a stack without volumes goes to the trash with its secret', () => {
  const world = new ComposeWorld();
  world.up({ web: { secrets: ['pw'] } }, { top: { secrets: { pw: { file: './pw' } } }, files: { pw: 'only copy' } });
  world.remove();
  const [removal = expect.unreachable()] = trashedStacks(world.view, 'shop');
  expect(keptVolumeWarnings(world.view, removal, [])).toEqual([]);
  const nextWrite = () => nextRestoreWrite(world.view, removal, [], world.context);
  for (let write = nextWrite(); write !== undefined; write = nextWrite()) world.commit(write);
  expect(world.rollBack(1).State).toBe('succeeded');
  expect(contentInService(world, 'shop_pw')).toBe('only copy');
});

test('the removals of one stack push only its own secrets out of the trash', () => {
  const world = new ComposeWorld();
  create(world, 'key', 'only copy');
  remove(world, 'key');
  for (let number = 0; number <= 1_000; number++) {
    create(world, 'shop_token', `token ${number}`, Labels);
    remove(world, 'shop_token');
  }
  const contents = removedContents(world);
  expect([contents.length, contents.includes('only copy'), contents.includes('token 0')]).toEqual([1_001, true, false]);
});
