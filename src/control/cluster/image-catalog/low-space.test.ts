// @slow

import { expect, test } from 'vitest';
import { StackWorld, service } from '../../../../test/support/control/stack-world.ts';
import { buildTagOf, type Node, nameOf, STACK_LABEL } from '../../../model/index.ts';
import { runToCompletion } from '../../runtime/steps.ts';
import { acceptStackRequest } from '../../stacks/deployment/index.ts';
import { recordCopy } from './copies.ts';
import { type EarlyExpiry, essentialImageUses, expireOldestRevision, expireUploadedBuilds } from './low-space.ts';
import { uploadCreation } from './uploads.ts';

const MIB = 1024 ** 2;

const idOf = (image: string) => `sha256:${Buffer.from(image).toString('hex').padEnd(64, '0')}`;
const firstNode = (world: StackWorld): Node => [...world.view.list('node')][0] ?? expect.unreachable();
const revisionsOf = (world: StackWorld) => world.stack.History.map((record) => record.Number);

/** Deploys images without a registry, one after the other. */
function release(world: StackWorld, ...images: string[]): void {
  for (const image of images) {
    const ID = idOf(image);
    world.deploy([service('web', image)], {}, { [image]: { Source: 'cluster', Images: [{ ID }] } });
  }
}

/** Removes revisions for as long as that frees space, and returns the removals. */
function expireAll(world: StackWorld): EarlyExpiry[] {
  const expired: EarlyExpiry[] = [];
  for (;;) {
    const expiry = expireOldestRevision(world.view, firstNode(world), world.clock.now());
    if (expiry === undefined) return expired;
    world.apply([expiry.transaction]);
    expired.push(expiry);
  }
}

test('the oldest revisions expire first, and a rollback still works', () => {
  const world = new StackWorld();
  release(world, 'web:1', 'web:2', 'web:3', 'web:4');
  const essential = new Set(Array.from(essentialImageUses(world.view), ({ reference }) => reference));
  expect(essential).toEqual(new Set(['web:3', 'web:4']));
  expect(expireAll(world)).toMatchObject([{ revision: 1 }, { revision: 2 }]);
  expect(world.rollBack().State).toBe('succeeded');
  expect(world.images).toEqual({ web: 'web:3' });
});

/** Deploys four releases of a stack, and reports the manager's copy of each image. */
function releaseFour(world: StackWorld, stack: string, SizeBytes: number): void {
  for (const version of [1, 2, 3, 4]) {
    const Image = `${stack}:${version}`;
    const ID = idOf(Image);
    const Spec = { Name: `${stack}_web`, Labels: { [STACK_LABEL]: stack }, TaskTemplate: { ContainerSpec: { Image } } };
    const sent = { Services: [{ Spec }] };
    const accepted = runToCompletion(acceptStackRequest(stack, sent));
    const services = accepted.services.map((each) => ({
      ...each,
      Pin: { Source: 'cluster', Images: [{ ID }] } as const,
    }));
    world.submit({ kind: 'deploy', accepted: { ...accepted, services }, sent });
    world.run(60);
    const report = { kind: 'stored', image: { ID, Platform: 'linux/amd64', SizeBytes } } as const;
    world.apply([recordCopy(world.view, ID, firstNode(world).ID, report, world.clock.now()) ?? expect.unreachable()]);
  }
}

test('the stack with the largest history loses revisions first, and a small history stays', () => {
  const world = new StackWorld();
  releaseFour(world, 'tiny', 0.1 * MIB);
  releaseFour(world, 'quiet', 50 * MIB);
  releaseFour(world, 'busy', 500 * MIB);
  const expired = expireAll(world).map(({ stack, revision }) => `${stack} ${revision}`);
  expect(expired).toEqual(['busy 1', 'busy 2', 'quiet 1', 'quiet 2']);
});

test('a stack remembers that its history was shortened, also after its next release', () => {
  const world = new StackWorld();
  release(world, 'web:1', 'web:2', 'web:3');
  const At = world.clock.now();
  expireAll(world);
  release(world, 'web:4');
  expect(world.stack.HistoryShortened).toEqual({ At, Manager: nameOf('node', firstNode(world)) });
});

test('failed releases do not displace the last two that succeeded', () => {
  const world = new StackWorld();
  world.agents.setBehavior(idOf('crash:1'), { exitsAfterMs: 1_000, exitCode: 1 });
  release(world, 'web:1', 'web:2', 'web:3', 'crash:1');
  expect(world.images).toEqual({ web: 'web:3' });
  expect(expireAll(world)).toMatchObject([{ revision: 1 }]);
  world.rollBack();
  expect(world.images).toEqual({ web: 'web:2' });
});

test('a stack whose images are in a registry keeps its history', () => {
  const world = new StackWorld();
  for (const image of ['web:1', 'web:2', 'web:3', 'web:4']) world.deploy([service('web', image)]);
  expect(expireAll(world)).toEqual([]);
  expect(revisionsOf(world)).toEqual([1, 2, 3, 4]);
});

test('only the uploaded builds of earlier releases expire, once nothing needs them', () => {
  const world = new StackWorld();
  const upload = (image: string, tag = buildTagOf(idOf(image))) => {
    const Images = [{ ID: idOf(image), Platform: 'linux/amd64', SizeBytes: 1 }];
    const spec = { Name: `web:${tag}`, Stack: 'shop', Images };
    world.apply([uploadCreation(world.view, spec, undefined, world.clock.now())]);
    world.run(1);
  };
  upload('old');
  upload('named', 'stable');
  upload('web:1');
  release(world, 'web:1');
  upload('next');
  world.apply(expireUploadedBuilds(world.view));
  const kept = Array.from(world.view.list('imageUpload'), ({ Spec }) => Spec.Images[0]?.ID);
  expect(kept.sort()).toEqual(['named', 'next', 'web:1'].map(idOf));
});
