import { expect, test } from 'vitest';
import { clusterPin, ImageWorld } from '../../../../test/support/control/image-world.ts';
import { type ImagePin, type Node, pinOf, type TaskSpec } from '../../../model/index.ts';
import { imagePrefetchJob, upcomingTemplates } from './prefetch-job.ts';

const job = imagePrefetchJob(() => expect.unreachable('these tests call only the pure methods'));
const [OLD, NEW] = [clusterPin('1'), clusterPin('2')];
/** The second of the two replicas waits this long for its turn, in seconds. */
const DELAY_SECONDS = 600;

/** Starts an update, and returns the world while the second replica waits. `inputs` follows the keys as the job runner does. */
function startUpdate(pin: ImagePin, task: TaskSpec = {}) {
  const world = new ImageWorld();
  world.create('app:1', { pin: OLD }, { UpdateConfig: { Parallelism: 1, Delay: DELAY_SECONDS * 1e9 } });
  const inputs = new Map<string, ReturnType<typeof job.input>>();
  world.store.onCommit((commit) => {
    for (const key of job.changedKeys(commit, world.view)) inputs.set(key, job.input(world.view, key));
  });
  const TaskTemplate = { ContainerSpec: { Image: 'app:2' }, ...task };
  world.update((spec) => ({ ...spec, TaskTemplate }), { pin });
  const { ID, Internal } = world.stored();
  const waiting = world.running(ID).find((each) => each.Internal.SpecVersion !== Internal.SpecVersion);
  const pending = () => [...inputs.values()].flatMap((input) => input ?? []);
  return { world, pending, nodeId: waiting?.NodeID ?? expect.unreachable('one task waits for its turn') };
}

test('a node fetches the new image while its task waits for its turn, also under a new leader', () => {
  const { world, pending, nodeId } = startUpdate(NEW);
  expect(pending().map((input) => [input.nodeId, pinOf(input.template.Image)])).toEqual([[nodeId, NEW]]);
  expect([...job.keys(world.view)].flatMap((key) => job.input(world.view, key) ?? [])).toEqual(pending());
  world.run(2 * DELAY_SECONDS);
  expect([pending(), [...job.keys(world.view)]]).toEqual([[], []]);
});

test('a node without a task of the service has no claim to the image', () => {
  const { world } = startUpdate(NEW);
  expect(upcomingTemplates(world.view, world.addNode().ID)).toEqual([]);
});

test('a node that the new constraints exclude has no claim to the image', () => {
  const { world, nodeId } = startUpdate(NEW, { Placement: { Constraints: ['node.labels.trusted==true'] } });
  expect(upcomingTemplates(world.view, nodeId)).toEqual([]);
});

const DiskPressure = { Path: '/', Resource: 'space' } as const;

test.each<[string, (node: Node) => Node]>([
  ['is paused', (node) => ({ ...node, Spec: { ...node.Spec, Availability: 'pause' } })],
  ['is short of disk space', (node) => ({ ...node, Description: { ...node.Description, Internal: { DiskPressure } } })],
  ['is disconnected', (node) => ({ ...node, Status: { ...node.Status, State: 'unknown' } })],
])('a node fetches nothing while it %s', (_name, change) => {
  const { world, pending, nodeId } = startUpdate(NEW);
  const { Spec, Description, Status } = world.node(nodeId);
  world.changeNode(nodeId, change);
  expect(pending()).toEqual([]);
  world.changeNode(nodeId, (node) => ({ ...node, Spec, Status, ...(Description && { Description }) }));
  expect(pending().map((input) => input.nodeId)).toEqual([nodeId]);
});

test('an update that keeps its image fetches nothing', () => {
  expect(startUpdate(OLD).pending()).toEqual([]);
});
