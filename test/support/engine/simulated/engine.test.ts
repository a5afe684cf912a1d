import { expect, test } from 'vitest';
import { ManualClock } from '../../base/manual-clock.ts';
import type { ContainerBehavior } from './container.ts';
import { SimulatedEngine } from './engine.ts';

const { signal } = new AbortController();
const labels = { 'x.id': '1' };

function setup(behavior: ContainerBehavior = {}) {
  const clock = new ManualClock();
  const engine = new SimulatedEngine({ clock, behaviorFor: () => behavior });
  engine.addImage('a');
  return { clock, engine };
}

/** Advances virtual time until the promise settles. */
async function settle<T>(clock: ManualClock, work: Promise<T>): Promise<T> {
  let isSettled = false;
  const markSettled = () => {
    isSettled = true;
  };
  work.then(markSettled, markSettled);
  for (;;) {
    await new Promise((resolve) => setImmediate(resolve));
    const next = clock.nextTimer();
    if (isSettled || next === undefined) return work;
    clock.advance(next - clock.now());
  }
}

async function startedContainer(behavior: ContainerBehavior = {}) {
  const { clock, engine } = setup(behavior);
  const id = await settle(clock, engine.createContainer('c', { Image: 'a', Labels: labels }, { signal }));
  await settle(clock, engine.startContainer(id, signal));
  return { clock, engine, id };
}

test('reports the exit code of a container that exits on its own', async () => {
  const { clock, engine, id } = await startedContainer({ exitAfterMs: 500, exitCode: 4 });
  expect((await settle(clock, engine.inspectContainer('c', signal)))?.State).toMatchObject({
    Status: 'running',
    Running: true,
  });
  clock.advance(500);
  const inspect = await settle(clock, engine.inspectContainer(id, signal));
  expect(inspect?.State).toMatchObject({ Status: 'exited', ExitCode: 4, Pid: 0 });
});

test('kills a container that ignores the stop signal after the grace period', async () => {
  const { clock, engine, id } = await startedContainer({ ignoresStopSignal: true });
  const before = clock.now();
  await settle(clock, engine.stopContainer(id, 3000, signal));
  expect(clock.now() - before).toBeGreaterThanOrEqual(3000);
  expect(engine.container('c')?.inspect().State.ExitCode).toBe(137);
});

test('delivers events after listening and fails the watch on an outage', async () => {
  const { clock, engine, id } = await startedContainer();
  const events = engine.watch(signal)[Symbol.asyncIterator]();
  expect((await events.next()).value).toBe('listening');
  await settle(clock, engine.stopContainer(id, 1000, signal));
  expect((await events.next()).value).toMatchObject({ kind: 'signaled', id });
  expect((await events.next()).value).toMatchObject({ kind: 'died', id, labels });
  engine.setAvailability('down');
  await expect(events.next()).rejects.toMatchObject({ kind: 'unavailable' });
  await expect(engine.inspectContainer(id, signal)).rejects.toMatchObject({ kind: 'unavailable' });
});

test('applies the effect of a call even after the caller aborts it', async () => {
  const { clock, engine } = setup();
  const controller = new AbortController();
  const create = engine.createContainer('c', { Image: 'a' }, { signal: controller.signal });
  controller.abort(new Error('canceled'));
  await expect(create).rejects.toThrow('canceled');
  clock.advance(100);
  await new Promise((resolve) => setImmediate(resolve));
  expect(engine.container('c')).toBeDefined();
});

test('blocks calls to a hung engine until their signal is aborted', async () => {
  const { engine } = setup();
  engine.setAvailability('hangs');
  const controller = new AbortController();
  const call = engine.findImage('a', controller.signal);
  controller.abort(new Error('deadline'));
  await expect(call).rejects.toThrow('deadline');
  expect(engine.calls).toEqual([]);
});

test('lists containers by label and stops them on reboot', async () => {
  const { clock, engine } = await startedContainer();
  expect(await settle(clock, engine.listContainers('x.id', signal))).toHaveLength(1);
  expect(await settle(clock, engine.listContainers('x.id=2', signal))).toHaveLength(0);
  engine.reboot();
  expect(engine.container('c')?.inspect().State).toMatchObject({ Running: false, ExitCode: 255 });
});

test('rejects duplicate names and missing images, and injects a failure once', async () => {
  const { clock, engine } = await startedContainer();
  await expect(settle(clock, engine.createContainer('c', { Image: 'a' }, { signal }))).rejects.toMatchObject({
    code: 'container-name-taken',
  });
  await expect(settle(clock, engine.createContainer('d', { Image: 'b' }, { signal }))).rejects.toThrow(
    'No such image: b',
  );
  engine.failNext('list', new Error('once'));
  await expect(settle(clock, engine.listContainers('x.id', signal))).rejects.toThrow('once');
  expect(await settle(clock, engine.listContainers('x.id', signal))).toHaveLength(1);
});
