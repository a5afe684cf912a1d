import { expect, test } from 'vitest';
import { AgentWorld, complete, increment, task, template } from '../../../test/support/agent/world.ts';
import type { DesiredState, Payload, TaskId } from '../../model/index.ts';
import { ALONE_RESTART_MS } from '../task/state-machine.ts';

const spec = {
  Env: ['WHO={{.Service.Name}}'],
  Secrets: [{ SecretID: 's', SecretName: 'key.2', File: { Name: 'key', UID: '33', GID: '34', Mode: 0o440 } }],
  Mounts: [{ Type: 'bind' as const, Source: '/gives/way', Target: '/etc//site' }],
  Configs: [{ ConfigID: 'c', ConfigName: 'site', File: { Name: 'etc/site', Mode: 0o444 } }],
};
const payload = (ID: string, text: string, IsTemplate = false): Payload => ({ ID, Data: btoa(text), IsTemplate });
const secret = payload('s', 'sesame');
const config = payload('c', '{{plain}}');

async function worldOf(payloads = [secret, config], desired: DesiredState = 'running'): Promise<AgentWorld> {
  const world = new AgentWorld();
  world.manager.assign({ ...complete(1, [task('t', desired)], [template(spec)]), payloads });
  await world.start();
  await world.pass(1_000);
  return world;
}

const filesOf = ({ files }: AgentWorld) => files.ofTasks.get('t' as TaskId);
const textsOf = (world: AgentWorld) => filesOf(world)?.map(({ bytes }) => Buffer.from(bytes).toString());

test('a container has its secrets and configs as files that it can only read, and the disk has none', async () => {
  const world = await worldOf();
  expect(world.engine.containers()[0]?.create.HostConfig?.Mounts).toEqual([
    { Type: 'bind', Source: '/memory/t/0', Target: '/run/secrets/key', ReadOnly: true },
    { Type: 'bind', Source: '/memory/t/1', Target: '/etc/site', ReadOnly: true },
  ]);
  expect(textsOf(world)).toEqual(['sesame', '{{plain}}']);
  expect(filesOf(world)).toMatchObject([
    { uid: 33, gid: 34, mode: 0o440 },
    { uid: 0, gid: 0, mode: 0o444 },
  ]);
  const written = Buffer.from((await world.state.read()) ?? []).toString('latin1');
  expect(['key.2', 'sesame', secret.Data].filter((text) => written.includes(text))).toEqual(['key.2']);
});

test('they are emptied when the task ends, and go with it', async () => {
  const world = await worldOf();
  world.manager.assign(increment(1, 2, { tasks: [task('t', 'shutdown')], removedPayloads: ['s', 'c'] }));
  await world.pass(11_000);
  expect(textsOf(world)).toEqual([]);
  world.manager.assign(increment(2, 3, { removedTasks: ['t' as TaskId] }));
  await world.pass(1_000);
  expect(textsOf(world)).toBeUndefined();
});

test('what an earlier process left of a task that nobody knows goes', async () => {
  const world = await worldOf();
  await world.files.write('forgotten' as TaskId, filesOf(world) ?? []);
  await world.restart();
  await world.pass(1_000);
  expect([...world.files.ofTasks.keys()]).toEqual(['t']);
});

test('a template reads the task, its environment and its secrets', async () => {
  const text = '{{.Task.Slot}} {{env "WHO"}}{{env "NONE"}} {{secret "key"}}';
  expect(textsOf(await worldOf([secret, payload('c', text, true)]))).toEqual(['sesame', '1 web sesame']);
});

test.each([
  [[secret, payload('c', '{{secret (secret "key")}}', true)], /config site: its line 1 is wrong$/],
  [[config], /^secret key.2 not found: it was removed/],
  [
    [secret, payload('c', '{{secret "other"}}', true), payload('other', 'x')],
    /config site: .*secret target other not found$/,
  ],
  [[payload('s', 'a\n{{sesame}}', true), config], /^failed to expand templated secret key.2: its line 2 is wrong$/],
  [[payload('s', '\xff', true), config], /secret key.2: it is no UTF-8/],
  [
    [payload('s', 'a'.repeat(500_000)), payload('c', '{{if secret "key"}}{{end}}'.repeat(40), true)],
    /config site: .*the templates take too much work together/,
  ],
])('a task whose files can not be made is rejected, and says why (%#)', async (payloads, reason) => {
  const world = await worldOf(payloads);
  expect(world.manager.statusOf('t')).toMatchObject({ State: 'rejected', Err: expect.stringMatching(reason) });
  expect(world.engine.containers()).toEqual([]);
});

test.each([
  ['a complete set does not name', { ...complete(2, [task('t'), task('u')], [template(spec)]), payloads: [config] }],
  ['is withdrawn', increment(1, 2, { tasks: [task('u')], removedPayloads: ['s'] })],
])('a secret that %s is forgotten', async (_how, assignments) => {
  const world = await worldOf();
  world.manager.assign(assignments);
  await world.pass(1_000);
  expect([world.manager.stateOf('t'), world.manager.stateOf('u')]).toEqual(['running', 'rejected']);
});

test('after a reboot without managers a task waits for its secrets, says so, and runs as soon as they come', async () => {
  const world = await worldOf();
  const { assignments = expect.unreachable('nothing assigned') } = world.manager;
  world.manager.goDown();
  await world.reboot();
  await world.pass(5_000);
  // The next process of this boot knows as well that the container did not end by itself.
  await world.restart();
  await world.pass(ALONE_RESTART_MS + 60_000);
  expect(world.running()).toEqual([]);
  expect(world.agent.statuses().get('t' as TaskId)?.Err).toContain('waiting for a manager to send secret key.2');
  Object.assign(world.manager, { isUp: true, assignments: undefined });
  await world.pass(10_000);
  world.manager.assign(assignments);
  await world.pass(500);
  expect(world.running()).toHaveLength(1);
  expect(textsOf(world)).toEqual(['sesame', '{{plain}}']);
  expect(world.manager.statusOf('t')?.Err).toBeUndefined();
});
