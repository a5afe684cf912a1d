import { expect, test } from 'vitest';
import { FailoverWorld } from '../../../../../test/support/control/failover-world.ts';
import { toReplicas, web } from '../../../../../test/support/control/specs.ts';
import { StackWorld, service } from '../../../../../test/support/control/stack-world.ts';
import { type Mount, STACK_LABEL } from '../../../../model/index.ts';
import { nodesWithVolumes, type StackVolumeIo, volumeRemovalJob } from './volume-removal.ts';

test('a removal does not skip a former primary that is down, which would return with outdated data', () => {
  const world = new FailoverWorld();
  const downNodes = () => nodesWithVolumes(world.view, 'shop').flatMap(({ nodeId, isDown }) => (isDown ? nodeId : []));
  world.losePrimary();
  world.work(45);
  expect(world.volume.NodeID).toBe(world.standby);
  expect(downNodes()).toEqual([world.primary]);
  expect(nodesWithVolumes(world.view, 'blog').filter(({ isDown }) => isDown)).toEqual([]);
});

const affinity = { 'ruche.volume.affinity': 'require' };

function mountOf(Source: string, stack: string, ReadOnly = false): Mount {
  const VolumeOptions = { Labels: { [STACK_LABEL]: stack } };
  return { Type: 'volume', Source, Target: `/${Source}`, ReadOnly, VolumeOptions };
}

/** Deploys `shop` with two volumes, and adds a service of `blog` with `mount` that is scaled to zero. */
function deployBoth(mount: Mount) {
  const world = new StackWorld();
  const Mounts = [mountOf('own', 'shop'), mountOf('shared', 'shop')];
  world.deploy([service('db', 'db:1', { Labels: affinity, container: { Mounts } })]);
  const { NodeID } = world.assignedTask(world.named('db').ID);
  const TaskTemplate = {
    ContainerSpec: { Image: 'db:1', Mounts: [mount] },
    Placement: { Constraints: [`node.id==${NodeID}`] },
  };
  const Labels = { ...affinity, [STACK_LABEL]: 'blog' };
  const { ID } = world.createService(web(1, { Name: 'blog_db', Labels, TaskTemplate }));
  world.run(30);
  world.updateService(ID, toReplicas(0));
  world.run(30);
  return { world, NodeID, blogId: ID };
}

/** Removes `shop` with its volumes from a node on which all of `names` have its label, and returns those that go to the trash. */
async function removeShop(world: StackWorld, home: string, names: readonly string[]): Promise<string[]> {
  const trashed: string[] = [];
  const io: StackVolumeIo = {
    list: async (nodeId) => (nodeId === home ? names.map((Name) => ({ Name, Stack: 'shop' })) : []),
    forget: async (_nodeId, { Name }) => void trashed.push(Name),
    deletePreviewVolume: () => expect.unreachable(),
  };
  const job = volumeRemovalJob(io);
  world.submit({ kind: 'removal', stack: 'shop', removesVolumes: true });
  world.run(60);
  const { ID } = world.stack;
  const result = await job.perform(job.input(world.view, ID) ?? expect.unreachable(), new AbortController().signal);
  const context = { now: world.clock.now(), random: world.random };
  world.apply([job.record(world.view, ID, { kind: 'succeeded', result }, context) ?? expect.unreachable()]);
  world.run(60);
  return trashed;
}

test.each([false, true])('a volume stays if another stack mounts it (read-only: %s)', async (isReadOnly) => {
  const { world, NodeID } = deployBoth(mountOf('shared', 'blog', isReadOnly));
  expect(await removeShop(world, NodeID, ['own', 'shared'])).toEqual(['own']);
  expect(Array.from(world.view.list('volumeRecord'), ({ Name }) => Name)).toEqual(['shared']);
});

test('a volume stays if it has the data of another stack, regardless of its label', async () => {
  const { world, NodeID, blogId } = deployBoth(mountOf('posts', 'blog'));
  world.removeService(blogId);
  expect(await removeShop(world, NodeID, ['own', 'shared', 'posts'])).toEqual(['own', 'shared']);
});
