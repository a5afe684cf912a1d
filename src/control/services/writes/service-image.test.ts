import { expect, test } from 'vitest';
import { clusterPin, ImageWorld, registryPin } from '../../../../test/support/control/image-world.ts';
import type { ServiceSpec } from '../../../model/index.ts';

const [MONDAY, TUESDAY] = [clusterPin('1'), clusterPin('2')];

const withTask = (task: ServiceSpec['TaskTemplate']) => (spec: ServiceSpec) => ({
  ...spec,
  TaskTemplate: { ...spec.TaskTemplate, ...task },
});
const withEnv = withTask({ ContainerSpec: { Image: 'app:1', Env: ['A=1'] } });
const forced = withTask({ ForceUpdate: 1 });
const scaled = (spec: ServiceSpec) => ({ ...spec, Mode: { Replicated: { Replicas: 3 } } });

test.each([
  ['another reference', withTask({ ContainerSpec: { Image: 'app:2' } }), [TUESDAY, TUESDAY]],
  ['a forced update', forced, [TUESDAY, TUESDAY]],
  ['another variable', withEnv, [MONDAY, MONDAY]],
  ['more replicas', scaled, [MONDAY, MONDAY, MONDAY]],
  ['the same spec', (spec: ServiceSpec) => spec, [MONDAY, MONDAY]],
])('resolves a moved tag only where a new image is asked for: %s', (_title, change, expected) => {
  const world = new ImageWorld();
  world.create('app:1', { latestPin: MONDAY });
  const warnings = world.update(change, { latestPin: TUESDAY });
  expect(world.runningPins()).toEqual(expected);
  expect(warnings.join().includes('now refers to another image')).toBe(expected[0] === MONDAY);
});

test('replaces the tasks for another pin of the same spec, and a rollback restores the first pin', () => {
  const world = new ImageWorld();
  world.create('app:1', { pin: MONDAY });
  const { Spec } = world.stored();
  const tasks = world.runningIds();
  world.update((spec) => spec, { pin: MONDAY });
  expect(world.runningIds()).toEqual(tasks);
  world.update((spec) => spec, { pin: TUESDAY });
  expect(world.runningPins()).toEqual([TUESDAY, TUESDAY]);
  expect(world.stored().Spec).toEqual(Spec);
  world.rollBack();
  expect(world.runningPins()).toEqual([MONDAY, MONDAY]);
  world.rollBack();
  expect(world.runningPins()).toEqual([TUESDAY, TUESDAY]);
});

test('does not reuse the template of the previous spec when its tag has moved since', () => {
  const world = new ImageWorld();
  world.create('app:1', { latestPin: MONDAY });
  const first = world.stored().Internal.SpecVersion;
  world.update(withTask({ ContainerSpec: { Image: 'app:2' } }), { latestPin: clusterPin('3') });
  world.update(withTask({ ContainerSpec: { Image: 'app:1' } }), { latestPin: TUESDAY });
  expect(world.stored().Internal.SpecVersion).not.toBe(first);
  expect(world.runningPins()).toEqual([TUESDAY, TUESDAY]);
});

test.each([`app:1@sha256:${'a'.repeat(64)}`, `sha256:${'a'.repeat(64)}`])('drops the pin for %s', (Image) => {
  const world = new ImageWorld();
  world.create('app:1', { pin: MONDAY });
  world.update(withTask({ ContainerSpec: { Image } }), { pin: TUESDAY });
  expect(world.stored().Internal.Image).toBeUndefined();
});

test('remembers the digest that the client had pinned when the reference becomes the bare tag', () => {
  const world = new ImageWorld();
  world.create(`app:1@sha256:${'a'.repeat(64)}`);
  world.update(withTask({ ContainerSpec: { Image: 'docker.io/library/app:1' } }));
  expect(world.stored().Internal.Image).toMatchObject({ State: 'resolving', LastPin: registryPin('a') });
});
