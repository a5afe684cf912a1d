import { expect, test } from 'vitest';
import { ImageWorld, registryPin } from '../../../test/support/control/image-world.ts';
import type { ContainerId } from '../../model/index.ts';
import { imageProblems } from './image-problems.ts';

/** Creates a service whose tag no manager could resolve, and whose two tasks report images that consist of these digits. */
function running(...digits: string[]) {
  const world = new ImageWorld();
  world.create('app:1', { pin: registryPin('0') });
  const stored = world.stored();
  const Internal = { ...stored.Internal, Image: { State: 'unresolved', Reason: 'no route to host' } as const };
  world.apply([{ preconditions: [], changes: [{ kind: 'put', table: 'service', object: { ...stored, Internal } }] }]);
  for (const [index, task] of world.running(world.stored().ID).entries()) {
    const ContainerStatus = { ContainerID: 'c' as ContainerId, ImageID: `sha256:${digits[index]?.repeat(64)}` };
    const object = { ...task, Status: { ...task.Status, ContainerStatus } };
    world.apply([{ preconditions: [], changes: [{ kind: 'put', table: 'task', object }] }]);
  }
  return { world, problems: () => imageProblems(world.view, world.stored()) };
}

test('reports replicas with different images until a forced update pins the tag', () => {
  expect(running('1', '1').problems()).toEqual([]);
  const { world, problems } = running('1', '2');
  expect(problems()).toMatchObject([
    {
      Message: expect.stringMatching(/different images for app:1: 1{12} on \S+; 2{12} on \S+$/),
      Hint: expect.stringContaining('docker service update --force web'),
    },
  ]);
  world.update((spec) => ({ ...spec, TaskTemplate: { ...spec.TaskTemplate, ForceUpdate: 1 } }), {
    pin: registryPin('3'),
  });
  expect(problems()).toEqual([]);
});

test('does not compare the images of different architectures', () => {
  const { world, problems } = running('1', '2');
  const [first = expect.unreachable()] = world.view.list('node');
  world.changeNode(first.ID, (node) => ({
    ...node,
    Description: { ...node.Description, Platform: { Architecture: 'riscv64', OS: 'linux' } },
  }));
  expect(problems()).toEqual([]);
});
