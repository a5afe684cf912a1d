import { afterAll, beforeAll, expect, test } from 'vitest';
import { Cluster } from '../../support/cluster.ts';
import { run, waitFor } from '../../support/command.ts';
import { runUntilStopped } from '../../support/engines.ts';

/** A two-node cluster in which the second node has two GPUs. */
let cluster: Cluster;
beforeAll(async () => {
  const gpus = { nodeGenericResources: ['gpu=one', 'gpu=two'] };
  cluster = await Cluster.start({ workers: 1, heartbeat: 'long', configuration: (at) => (at === 1 ? gpus : {}) });
});
afterAll(() => cluster?.dispose());

/** Returns the output of `ruche explain`, which is text, or the API response with `--json`. */
async function explain(name: string, ...flags: readonly string[]): Promise<string> {
  const args = ['dist/ruche.mjs', 'explain', name, '--socket', cluster.manager.socket, ...flags];
  const { status, stdout, stderr } = await run(process.execPath, args);
  if (status !== 0) throw new Error(`ruche explain exited with status ${status}: ${stderr}`);
  return stdout.trimEnd();
}

const create = (name: string, ...flags: string[]) =>
  cluster.docker('service', 'create', '-q', '--detach', '--name', name, ...flags, 'busybox', ...runUntilStopped());

test('assigns GPUs by name and explains which resource each node is missing', async () => {
  await create('render', '--replicas', '3', '--generic-resource', 'gpu=1');
  await cluster.waitForTaskNodes('render', (places) => places.length === 2);
  expect(await cluster.runningTaskNodes('render')).toEqual(['node2', 'node2']);
  expect(await explain('render')).toContain(
    [
      'node1  no    0 tasks, 0 from this service',
      '             resource: 1 gpu requested, 0 available',
      'node2  no    2 tasks, 2 from this service',
      '             resource: 1 gpu requested, 0 available',
    ].join('\n'),
  );
  const containers = (await cluster.node('node2').dockerOk(['ps', '-q'])).split('\n');
  const gpus = await Promise.all(
    containers.map((id) => cluster.node('node2').dockerOk(['exec', id, 'sh', '-c', 'echo $DOCKER_RESOURCE_GPU'])),
  );
  expect(gpus.sort()).toEqual(['one', 'two']);

  await cluster.docker('service', 'scale', '--detach=true', 'render=1');
  const isFree = async () => (await explain('render')).includes('node2  fits  1 task, 1 from this service');
  await waitFor('a GPU is free again', isFree);
  const [explanation] = JSON.parse(await explain('render', '--json')).Nodes;
  expect(explanation).toMatchObject({ Hostname: 'node1', Fits: false, Failures: 0, Avoided: false });
  await cluster.docker('service', 'rm', 'render');
});

test('reports that a node is deprioritized after a spec fails on it repeatedly', async () => {
  // Use several replicas, because each slot retains only its last few tasks.
  const flags = ['--replicas', '3', '--restart-delay', '1ms', '--constraint', 'node.hostname==node2'];
  await cluster.docker('service', 'create', '-q', '--detach', '--name', 'broken', ...flags, 'busybox', 'false');
  await waitFor('node2 is avoided', async () => (await explain('broken')).includes('deprioritized'));
  const [, explanation] = JSON.parse(await explain('broken', '--json')).Nodes;
  expect(explanation).toMatchObject({ Hostname: 'node2', Fits: true, Avoided: true });
  await cluster.docker('service', 'rm', 'broken');
});
