import { expect, test } from 'vitest';
import { StackWorld, service } from '../../../../test/support/control/stack-world.ts';
import { buildTagOf, type Node } from '../../../model/index.ts';
import { essentialImageUses, expireOldestRevision, expireUploadedBuilds } from './low-space.ts';
import { uploadCreation } from './uploads.ts';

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

/** Removes revisions for as long as that frees space, and returns their numbers. */
function expireAll(world: StackWorld): number[] {
  const expired: number[] = [];
  for (;;) {
    const expiry = expireOldestRevision(world.view, firstNode(world));
    if (expiry === undefined) return expired;
    world.apply([expiry.transaction]);
    expired.push(expiry.revision);
  }
}

test('the oldest revisions expire first, with a note, and a rollback still works', () => {
  const world = new StackWorld();
  release(world, 'web:1', 'web:2', 'web:3', 'web:4');
  const essential = new Set(Array.from(essentialImageUses(world.view), ({ reference }) => reference));
  expect(essential).toEqual(new Set(['web:3', 'web:4']));
  expect(expireAll(world)).toEqual([1, 2]);
  expect(world.record.Notes).toEqual([expect.stringContaining('low on disk space')]);
  expect(world.rollBack().State).toBe('succeeded');
  expect(world.images).toEqual({ web: 'web:3' });
});

test('failed releases do not displace the last two that succeeded', () => {
  const world = new StackWorld();
  world.agents.setBehavior(idOf('crash:1'), { exitsAfterMs: 1_000, exitCode: 1 });
  release(world, 'web:1', 'web:2', 'web:3', 'crash:1');
  expect(world.images).toEqual({ web: 'web:3' });
  expect(expireAll(world)).toEqual([1]);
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
