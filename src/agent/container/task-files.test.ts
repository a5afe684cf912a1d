import { expect, test } from 'vitest';
import { AgentWorld, complete, increment, task, template } from '../../../test/support/agent/world.ts';
import type { DesiredState, Payload, TaskId } from '../../model/index.ts';
import { OFFLINE_RESTART_DELAY_MS } from '../task/state-machine.ts';

const spec = {
  Env: ['WHO={{.Service.Name}}'],
  Secrets: [{ SecretID: 's', SecretName: 'key.2', File: { Name: 'key', UID: '33', GID: '34', Mode: 0o440 } }],
  Mounts: [{ Type: 'bind' as const, Source: '/gives/way', Target: '/etc//site' }],
  Configs: [{ ConfigID: 'c', ConfigName: 'site', File: { Name: 'etc/site', Mode: 0o444 } }],
};
const payload = (ID: string, text: string, IsTemplate = false): Payload => ({ ID, Data: btoa(text), IsTemplate });
const secret = payload('s', 'sesame');
const config = payload('c', '{{plain}}');

async function worldWithPayloads(payloads = [secret, config], desired: DesiredState = 'running'): Promise<AgentWorld> {
  const world = new AgentWorld();
  world.manager.assign({ ...complete(1, [task('t', desired)], [template(spec)]), payloads });
  await world.start();
  await world.advance(1_000);
  return world;
}

const taskFiles = ({ files }: AgentWorld) => files.filesByTask.get('t' as TaskId);
const fileTexts = (world: AgentWorld) => taskFiles(world)?.map(({ bytes }) => Buffer.from(bytes).toString());

test('mounts secrets and configs as read-only files and keeps their data out of the state file', async () => {
  const world = await worldWithPayloads();
  expect(world.engine.containers()[0]?.create.HostConfig?.Mounts).toEqual([
    { Type: 'bind', Source: '/memory/t/0', Target: '/run/secrets/key', ReadOnly: true },
    { Type: 'bind', Source: '/memory/t/1', Target: '/etc/site', ReadOnly: true },
  ]);
  expect(fileTexts(world)).toEqual(['sesame', '{{plain}}']);
  expect(taskFiles(world)).toMatchObject([
    { uid: 33, gid: 34, mode: 0o440 },
    { uid: 0, gid: 0, mode: 0o444 },
  ]);
  const written = Buffer.from((await world.state.read()) ?? []).toString('latin1');
  expect(['key.2', 'sesame', secret.Data].filter((text) => written.includes(text))).toEqual(['key.2']);
});

test('rejects a task that mounts a large config too many times', async () => {
  const Configs = Array.from({ length: 200 }, (_, n) => ({ ConfigID: 'c', ConfigName: 'c', File: { Name: `${n}` } }));
  const world = new AgentWorld();
  const payloads = [payload('c', 'x'.repeat(500_000))];
  world.manager.assign({ ...complete(1, [task('t')], [template({ Configs })]), payloads });
  await world.start();
  await world.advance(1_000);
  expect(world.manager.statusOf('t')).toMatchObject({ State: 'rejected', Err: expect.stringContaining('64 MiB') });
  expect(taskFiles(world)).toBeUndefined();
});

test('empties the files when the task stops and deletes them when the task is removed', async () => {
  const world = await worldWithPayloads();
  world.manager.assign(increment(1, 2, { tasks: [task('t', 'shutdown')], removedPayloads: ['s', 'c'] }));
  await world.advance(11_000);
  expect(fileTexts(world)).toEqual([]);
  world.manager.assign(increment(2, 3, { removedTasks: ['t' as TaskId] }));
  await world.advance(1_000);
  expect(fileTexts(world)).toBeUndefined();
});

test('deletes leftover files of unknown tasks after a restart', async () => {
  const world = await worldWithPayloads();
  await world.files.write('forgotten' as TaskId, taskFiles(world) ?? []);
  await world.restart();
  await world.advance(1_000);
  expect([...world.files.filesByTask.keys()]).toEqual(['t']);
});

test('lets a template read the task, its environment and its secrets', async () => {
  const text = '{{.Task.Slot}} {{env "WHO"}}{{env "NONE"}} {{secret "key"}}';
  expect(fileTexts(await worldWithPayloads([secret, payload('c', text, true)]))).toEqual(['sesame', '1 web sesame']);
});

test.each([
  [[secret, payload('c', '{{secret (secret "key")}}', true)], /config site: error on line 1$/],
  [[config], /^secret key.2 not found: it was removed/],
  [
    [secret, payload('c', '{{secret "other"}}', true), payload('other', 'x')],
    /config site: .*secret target other not found$/,
  ],
  [[payload('s', 'a\n{{sesame}}', true), config], /^failed to expand templated secret key.2: error on line 2$/],
  [[payload('s', '\xff', true), config], /secret key.2: the content is not valid UTF-8/],
  [
    [payload('s', 'a'.repeat(500_000)), payload('c', '{{if secret "key"}}{{end}}'.repeat(40), true)],
    /config site: .*the templates are too expensive to evaluate/,
  ],
])('rejects a task whose files cannot be rendered and reports the reason (%#)', async (payloads, reason) => {
  const world = await worldWithPayloads(payloads);
  expect(world.manager.statusOf('t')).toMatchObject({ State: 'rejected', Err: expect.stringMatching(reason) });
  expect(world.engine.containers()).toEqual([]);
});

test.each([
  ['is missing from a complete set', { ...complete(2, [task('t'), task('u')], [template(spec)]), payloads: [config] }],
  ['is removed by an incremental update', increment(1, 2, { tasks: [task('u')], removedPayloads: ['s'] })],
])('forgets a secret that %s', async (_how, assignments) => {
  const world = await worldWithPayloads();
  world.manager.assign(assignments);
  await world.advance(1_000);
  expect([world.manager.stateOf('t'), world.manager.stateOf('u')]).toEqual(['running', 'rejected']);
});

test('after a reboot without managers, reports that a task is waiting for its secrets and starts it when they arrive', async () => {
  const world = await worldWithPayloads();
  const { assignments = expect.unreachable('nothing assigned') } = world.manager;
  world.manager.goDown();
  await world.reboot();
  await world.advance(5_000);
  // A restarted agent must still know that the reboot stopped the container.
  await world.restart();
  await world.advance(OFFLINE_RESTART_DELAY_MS + 60_000);
  expect(world.running()).toEqual([]);
  expect(world.agent.statuses().get('t' as TaskId)?.Err).toContain('waiting for a manager to send secret key.2');
  Object.assign(world.manager, { isUp: true, assignments: undefined });
  await world.advance(10_000);
  world.manager.assign(assignments);
  await world.advance(500);
  expect(world.running()).toHaveLength(1);
  expect(fileTexts(world)).toEqual(['sesame', '{{plain}}']);
  expect(world.manager.statusOf('t')?.Err).toBeUndefined();
});
