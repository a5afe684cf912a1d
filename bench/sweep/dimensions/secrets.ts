import { inParallel } from '../../lifecycle/pool.ts';
import type { Dimension } from '../dimension.ts';
import { range, removeService, startService } from '../services.ts';

const REPLICAS = 10;
const SECRET_BYTES = 1024;

/** The cost per secret includes a share of the task's own cost, so it falls at first. */
export const secrets: Dimension = {
  name: 'secrets',
  title: 'Secrets per task',
  sizes: [10, 30, 100, 300],
  quickSizes: [10, 100],
  async *run(node, sizes) {
    const references = await inParallel(range(0, Math.max(...sizes)), 4, async (index) => {
      const Name = `secret-${index}`;
      const Data = Buffer.alloc(SECRET_BYTES, Name).toString('base64');
      const { ID } = await node.client.call<{ ID: string }>('POST', '/secrets/create', { Name, Data });
      return { SecretID: ID, SecretName: Name, File: { Name, UID: '0', GID: '0', Mode: 0o444 } };
    });
    const startAndRemove = async (count: number): Promise<void> => {
      await startService(node, { name: 'web', replicas: REPLICAS, container: { Secrets: references.slice(0, count) } });
      await removeService(node, 'web');
    };
    await node.measure(() => startAndRemove(Math.min(...sizes)));
    for (const size of sizes) {
      const cpuMs = await node.measure(() => startAndRemove(size));
      yield { series: 'start and remove, per secret', size, cpuMs: cpuMs / (size * REPLICAS) };
    }
  },
};
