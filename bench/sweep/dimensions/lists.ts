import { assert } from '../../../src/base/index.ts';
import { startApi } from '../../../test/conformance/harness/start-api.ts';
import { LargeCluster, threadCpuMs } from '../../control/large-cluster.ts';
import { Client } from '../../lifecycle/client.ts';
import type { Dimension, Point } from '../dimension.ts';

const REPLICAS_PER_SERVICE = 100;
/** Each command is repeated until it has listed this many objects, or `MAX_ROUNDS` times. */
const OBJECTS_PER_SAMPLE = 5_000;
const MAX_ROUNDS = 100;

/**
 * Measures the requests of the docker CLI's list commands, in a cluster with 15 tasks per node. The API server and the
 * client both run in this process, because one node cannot host a large cluster.
 */
export const lists: Dimension = {
  name: 'lists',
  title: 'List commands: tasks in the cluster',
  sizes: [7_000, 70_000],
  quickSizes: [1_000, 10_000],
  async *run(_node, sizes) {
    for (const size of sizes) yield* measureLists(size);
  },
};

async function* measureLists(size: number): AsyncIterable<Point> {
  const cluster = new LargeCluster({ tasks: size, replicasPerService: REPLICAS_PER_SERVICE, hasNetworks: true });
  const [service] = cluster.createServices();
  cluster.runUntilIdle();
  const node = cluster.nodes[0]?.ID;
  assert(service !== undefined && node !== undefined, 'the cluster must have a service and a node');
  const filter = (key: string, value: string) =>
    `filters=${encodeURIComponent(JSON.stringify({ [key]: { [value]: true } }))}`;
  const commands = {
    'service ls, per service': '/services?status=true',
    'service ps, per task': `/tasks?${filter('service', service)}`,
    'stack ps, per task': `/tasks?${filter('label', 'com.docker.stack.namespace=stack0')}`,
    'node ls, per node': '/nodes',
    'node ps, per task': `/tasks?${filter('node', node)}`,
    // The ps commands inspect each service and node that they print.
    'service inspect': `/services/${service}`,
    'node inspect': `/nodes/${node}`,
  };
  await using cleanup = new AsyncDisposableStack();
  const api = cleanup.adopt(await startApi(cluster.world.store), ({ stop }) => stop());
  const client = cleanup.adopt(new Client(api.socket), (opened) => opened.close());
  for (const [series, path] of Object.entries(commands)) {
    const objects = [await client.call<unknown>('GET', path)].flat().length;
    assert(objects > 0, 'each command must list something', { series });
    const rounds = Math.min(MAX_ROUNDS, Math.ceil(OBJECTS_PER_SAMPLE / objects));
    const sample = async () => {
      for (let round = 0; round < rounds; round++) await client.status('GET', path);
    };
    await sample();
    const startedAt = threadCpuMs();
    await sample();
    yield { series, size, cpuMs: (threadCpuMs() - startedAt) / (rounds * objects) };
  }
}
