import { describe, expect, test } from 'vitest';
import { clusterPin, ImageWorld, registryPin } from '../../../../test/support/control/image-world.ts';
import {
  type ImagePin,
  imageReferenceOf,
  pinDigest,
  type ServiceSpec,
  transferableImageIds,
} from '../../../model/index.ts';
import type { JobOutcome, LeaderJob } from '../../runtime/leader-job.ts';
import { serviceUpdate } from '../writes/index.ts';
import { imageListingJob } from './listing-job.ts';
import { imageRecheckJob } from './recheck-job.ts';
import { imageResolutionJob } from './resolution-job.ts';
import { imageWatchJob } from './watch-job.ts';

const resolver = { resolve: () => Promise.reject(new Error('these tests pass outcomes to the jobs')) };
const resolution = imageResolutionJob(resolver);
const watch = imageWatchJob(resolver);
const [MONDAY, TUESDAY, WEDNESDAY] = [registryPin('1'), registryPin('2'), registryPin('3')];

/** Gives the job's first key an outcome, as a leader does. Returns whether the job wrote anything. */
function finish(world: ImageWorld, job: LeaderJob, response: ImagePin | Error): boolean {
  const [key = expect.unreachable('the job has no work')] = job.keys(world.view);
  expect(job.input(world.view, key)).toBeDefined();
  const outcome: JobOutcome<ImagePin> =
    response instanceof Error
      ? { kind: 'failed', error: response, failures: 1 }
      : { kind: 'succeeded', result: response };
  const transaction = job.record(world.view, key, outcome, world.writeContext);
  if (transaction !== undefined) world.rollOut(transaction);
  return transaction !== undefined;
}

const withTask = (task: ServiceSpec['TaskTemplate']) => (spec: ServiceSpec) => ({
  ...spec,
  TaskTemplate: { ...spec.TaskTemplate, ...task },
});

describe('resolution', () => {
  test('pins the waiting tasks without a new version, and ignores the response of a second leader', () => {
    const world = new ImageWorld();
    world.create('app:1');
    const [{ Version }, tasks, [request = '']] = [world.stored(), world.runningIds(), resolution.keys(world.view)];
    finish(world, resolution, MONDAY);
    expect([world.stored().Version, world.runningIds(), world.runningPins()]).toEqual([
      Version,
      tasks,
      [MONDAY, MONDAY],
    ]);
    const late = resolution.record(world.view, request, { kind: 'succeeded', result: TUESDAY }, world.writeContext);
    expect([late, resolution.input(world.view, request), [...resolution.keys(world.view)]]).toEqual([
      undefined,
      undefined,
      [],
    ]);
  });

  test.each([
    ['the same image', MONDAY, undefined],
    ['another image', TUESDAY, expect.stringContaining('now names another one')],
  ])('stops reporting a failed lookup when the tag resolves to %s, and keeps the tasks', (_what, pin, Warning) => {
    const world = new ImageWorld();
    world.create('app:1');
    finish(world, resolution, MONDAY);
    world.update(withTask({ ForceUpdate: 1 }));
    finish(world, resolution, new Error('unreachable'));
    const tasks = world.runningIds();
    const recheck = imageRecheckJob(resolver);
    expect(finish(world, recheck, new Error('unreachable'))).toBe(false);
    finish(world, recheck, pin);
    expect(world.stored().Internal.Image).toEqual({ State: 'pinned', Pin: MONDAY, Warning });
    expect(world.runningIds()).toEqual(tasks);
  });

  test('reaches tasks whose template is neither the current nor the previous one', () => {
    const world = new ImageWorld();
    world.create('app:1');
    const tasks = world.runningIds();
    for (const name of ['a', 'b', 'c'])
      world.update(withTask({ Placement: { Constraints: [`node.hostname!=${name}`] } }));
    finish(world, resolution, MONDAY);
    expect([world.runningIds(), world.runningPins()]).toEqual([tasks, [MONDAY, MONDAY]]);
  });

  test('also resolves the tag of the previous spec, which a rollback needs', () => {
    const world = new ImageWorld();
    world.create('app:1');
    world.update(withTask({ ContainerSpec: { Image: 'app:2' } }), { pin: TUESDAY });
    const [request = ''] = resolution.keys(world.view);
    expect(resolution.input(world.view, request)?.reference).toBe('app:1');
    finish(world, resolution, MONDAY);
    expect(world.runningPins()).toEqual([TUESDAY, TUESDAY]);
    world.rollBack();
    expect(world.runningPins()).toEqual([MONDAY, MONDAY]);
  });

  test("leaves a tag that no manager can resolve to the nodes, and cleans the registry's text", () => {
    const world = new ImageWorld();
    world.create('app:1');
    finish(world, resolution, new Error('denied\u001b[2J\nagain'));
    expect(world.stored().Internal.Image).toEqual({ State: 'unresolved', Reason: 'denied [2J again' });
  });

  test('keeps the last pin, with a warning, if a forced update cannot resolve the tag', () => {
    const world = new ImageWorld();
    world.create('app:1', { pin: MONDAY });
    world.update(withTask({ ForceUpdate: 1 }));
    finish(world, resolution, new Error('connection refused'));
    expect(world.runningPins()).toEqual([MONDAY, MONDAY]);
    expect(world.stored().Internal.Image).toMatchObject({ Warning: expect.stringContaining('connection refused') });
  });
});

describe('ruche.image.watch', () => {
  const Labels = { 'ruche.image.watch': '5m' };
  const watched = (image = 'app:1', rest: ServiceSpec = {}) => {
    const world = new ImageWorld();
    world.create(image, { pin: MONDAY }, { Labels, ...rest });
    return world;
  };

  test('checks at the interval, writes nothing while the tag stays, and rolls out a moved tag', () => {
    const world = watched();
    const { ID, Spec } = world.stored();
    expect([watch.dueAt(world.view, ID, undefined), watch.dueAt(world.view, ID, 7)]).toEqual([0, 300_007]);
    expect(finish(world, watch, MONDAY)).toBe(false);
    finish(world, watch, TUESDAY);
    expect(world.runningPins()).toEqual([TUESDAY, TUESDAY]);
    expect(world.stored()).toMatchObject({ Spec, UpdateStatus: { State: 'completed' } });
  });

  test('does not retry a digest that a user rolled back, but takes the next one', () => {
    const world = watched();
    finish(world, watch, TUESDAY);
    world.rollBack();
    expect(finish(world, watch, TUESDAY)).toBe(false);
    finish(world, watch, WEDNESDAY);
    expect(world.runningPins()).toEqual([WEDNESDAY, WEDNESDAY]);
    expect(finish(world, watch, TUESDAY)).toBe(false);
  });

  test('does not retry a digest that was rolled back automatically', () => {
    const world = watched('app:1', { UpdateConfig: { Parallelism: 1, FailureAction: 'rollback' } });
    const outcome = { kind: 'succeeded', result: TUESDAY } as const;
    world.apply([watch.record(world.view, world.stored().ID, outcome, world.writeContext) ?? expect.unreachable()]);
    world.run(2);
    const { ID, Internal } = world.stored();
    expect(watch.dueAt(world.view, ID, undefined)).toBeUndefined();
    const updated = world.running(ID).find((task) => task.Internal.SpecVersion === Internal.SpecVersion);
    world.agents.exit(updated ?? expect.unreachable('no task was updated'), 1);
    world.run(60);
    expect([world.stored().UpdateStatus?.State, world.runningPins()]).toEqual(['rollback_completed', [MONDAY, MONDAY]]);
    expect(finish(world, watch, TUESDAY)).toBe(false);
  });

  test('replaces the digest that the docker CLI appended, and remembers it after a rollback', () => {
    const world = watched(`app:1@${pinDigest(MONDAY)}`);
    expect(watch.input(world.view, world.stored().ID)?.query.reference).toBe('app:1');
    expect(finish(world, watch, MONDAY)).toBe(false);
    finish(world, watch, TUESDAY);
    expect(imageReferenceOf(world.stored().Spec)).toBe(`app:1@${pinDigest(TUESDAY)}`);
    world.rollBack();
    expect(finish(world, watch, TUESDAY)).toBe(false);
    finish(world, watch, clusterPin('4'));
    expect([imageReferenceOf(world.stored().Spec), world.runningPins()[0]]).toEqual(['app:1', clusterPin('4')]);
  });

  test('stores a failed check once, and clears it after a successful one', () => {
    const world = watched();
    expect([finish(world, watch, new Error('denied')), finish(world, watch, new Error('denied'))]).toEqual([
      true,
      false,
    ]);
    expect(world.stored().Internal.ImageWatchError).toBe('denied');
    finish(world, watch, MONDAY);
    expect(world.stored().Internal.ImageWatchError).toBeUndefined();
  });

  test('discards a check that began before an update', () => {
    const world = watched();
    const input = () => watch.input(world.view, world.stored().ID);
    const before = input();
    const spec = withTask({ ForceUpdate: 1 })(world.stored().Spec);
    const request = { spec, credentials: undefined, permissions: undefined, pin: MONDAY };
    world.apply([serviceUpdate(world.view, world.stored(), request, world.writeContext).transaction]);
    expect(input()).not.toEqual(before);
  });

  test.each([`app@${pinDigest(MONDAY)}`, `host:5000/app@${pinDigest(MONDAY)}`, pinDigest(MONDAY)])(
    'is rejected for %s',
    (image) => {
      expect(() => watched(image)).toThrow('needs an image with a tag');
    },
  );
});

test('schedules an image that was built in the cluster only on nodes of its architecture', () => {
  const world = new ImageWorld();
  const [arm, amd] = [...world.view.list('node')].map(({ ID }) => ID);
  for (const [id = expect.unreachable(), Architecture] of [
    [arm, 'aarch64'],
    [amd, 'x86_64'],
  ] as const)
    world.changeNode(id, (node) => ({
      ...node,
      Description: { ...node.Description, Platform: { Architecture, OS: 'linux' } },
    }));
  world.create('app:1', { pin: { Source: 'cluster', Images: [{ ID: pinDigest(MONDAY), Architecture: 'arm64' }] } });
  expect(world.running(world.stored().ID).map(({ NodeID }) => NodeID)).toEqual([arm, arm]);
});

describe('listing', () => {
  const listing = imageListingJob(resolver);
  const listed: ImagePin = { Source: 'registry', Digest: pinDigest(MONDAY), Images: [{ ID: pinDigest(WEDNESDAY) }] };
  const transferable = (world: ImageWorld) =>
    world.running(world.stored().ID).map(({ ServiceID, Internal }) => {
      const template = world.view.template(ServiceID, Internal.SpecVersion) ?? expect.unreachable();
      return transferableImageIds(template);
    });

  test('lets the nodes share the image of a digest, and replaces no task then or in a later update', () => {
    const world = new ImageWorld();
    world.create(`app:1@${pinDigest(MONDAY)}`);
    const [{ Version }, tasks] = [world.stored(), world.runningIds()];
    expect(finish(world, listing, new Error('unreachable'))).toBe(false);
    finish(world, listing, listed);
    expect([world.stored().Version, [...listing.keys(world.view)]]).toEqual([Version, []]);
    world.update((spec) => ({ ...spec, Labels: { team: 'shop' } }));
    expect(world.runningIds()).toEqual(tasks);
    expect(transferable(world)).toEqual([[pinDigest(WEDNESDAY)], [pinDigest(WEDNESDAY)]]);
  });

  test('completes a pin that has no images, and replaces no task then or in a later update', () => {
    const world = new ImageWorld();
    world.create('app:1', { pin: MONDAY });
    const [{ ID, Version }, tasks] = [world.stored(), world.runningIds()];
    expect(listing.input(world.view, ID)?.reference).toBe(`app:1@${pinDigest(MONDAY)}`);
    expect(finish(world, listing, { ...listed, Source: 'registry', Digest: pinDigest(TUESDAY) })).toBe(false);
    finish(world, listing, listed);
    expect([world.stored().Version, [...listing.keys(world.view)]]).toEqual([Version, []]);
    expect(world.stored().Internal.Image).toEqual({ State: 'pinned', Pin: listed });
    expect(transferable(world)).toEqual([[pinDigest(WEDNESDAY)], [pinDigest(WEDNESDAY)]]);
    world.update((spec) => ({ ...spec, Labels: { team: 'shop' } }));
    expect(world.runningIds()).toEqual(tasks);
  });

  test('forgets the images with their digest, and gets them back in a rollback', () => {
    const world = new ImageWorld();
    world.create(`app:1@${pinDigest(MONDAY)}`);
    finish(world, listing, listed);
    world.update(withTask({ ContainerSpec: { Image: `app:1@${pinDigest(TUESDAY)}` } }));
    expect([transferable(world), [...listing.keys(world.view)]]).toEqual([[[], []], [world.stored().ID]]);
    world.rollBack();
    expect(transferable(world)).toEqual([[pinDigest(WEDNESDAY)], [pinDigest(WEDNESDAY)]]);
  });
});
