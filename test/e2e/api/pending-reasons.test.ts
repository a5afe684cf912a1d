import { afterAll, beforeAll, expect, test } from 'vitest';
import { Cluster } from '../../support/cluster.ts';
import { run, until } from '../../support/command.ts';
import { untilStopped } from '../../support/engines.ts';

/** Two nodes, of which the second offers two graphics cards. */
let cluster: Cluster;
beforeAll(async () => {
  const cards = { nodeGenericResources: ['gpu=one', 'gpu=two'] };
  cluster = await Cluster.start({ workers: 1, configuration: (at) => (at === 1 ? cards : {}) });
}, 120_000);
afterAll(() => cluster?.dispose(), 120_000);

/** What `ruche explain` prints, line by line, or as the API answers. */
async function explain(name: string, ...flags: readonly string[]): Promise<string> {
  const args = ['dist/ruche.mjs', 'explain', name, '--socket', cluster.manager.socket, ...flags];
  const { status, stdout, stderr } = await run(process.execPath, args);
  if (status !== 0) throw new Error(`explain ended with ${status}: ${stderr}`);
  return stdout.trimEnd();
}

const create = (name: string, ...flags: string[]) =>
  cluster.docker('service', 'create', '-q', '--detach', '--name', name, ...flags, 'busybox', ...untilStopped());

test('cards are handed out by name, and who gets none is told by each node what it lacks', async () => {
  await create('render', '--replicas', '3', '--generic-resource', 'gpu=1');
  await cluster.untilPlaces('render', (places) => places.length === 2);
  expect(await cluster.placesOf('render')).toEqual(['node2', 'node2']);
  expect(await explain('render')).toBe(
    [
      'node1  no    0 tasks, 0 of the service',
      '             resource: 1 of gpu asked for, 0 free',
      'node2  no    2 tasks, 2 of the service',
      '             resource: 1 of gpu asked for, 0 free',
    ].join('\n'),
  );
  const containers = (await cluster.node('node2').dockerOk(['ps', '-q'])).split('\n');
  const cards = await Promise.all(
    containers.map((id) => cluster.node('node2').dockerOk(['exec', id, 'sh', '-c', 'echo $DOCKER_RESOURCE_GPU'])),
  );
  expect(cards.sort()).toEqual(['one', 'two']);

  await cluster.docker('service', 'scale', '--detach=true', 'render=1');
  const isFree = async () => (await explain('render')).startsWith('node2  fits  1 tasks, 1 of the service');
  await until('a card is free again', isFree);
  const [waiting] = JSON.parse(await explain('render', '--json'));
  expect(waiting).toMatchObject({ Hostname: 'node1', Fits: false, Failures: 0, Avoided: false });
  await cluster.docker('service', 'rm', 'render');
});

test('a node where a spec failed again and again says that others come first', async () => {
  // Of each slot only the last few tasks are kept.
  const flags = ['--replicas', '3', '--restart-delay', '1ms', '--constraint', 'node.hostname==node2'];
  await cluster.docker('service', 'create', '-q', '--detach', '--name', 'broken', ...flags, 'busybox', 'false');
  await until('node2 is avoided', async () => (await explain('broken')).includes('others come first'), 40_000);
  const [, answer] = JSON.parse(await explain('broken', '--json'));
  expect(answer).toMatchObject({ Hostname: 'node2', Fits: true, Avoided: true });
  await cluster.docker('service', 'rm', 'broken');
});
