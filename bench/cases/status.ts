import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { get } from 'node:http';
import { promisify } from 'node:util';
import { startApi } from '../../test/conformance/harness/start-api.ts';
import { cluster } from '../../test/support/store/fixtures.ts';
import { alternate, type Bench, timed } from '../runner/bench.ts';
import { summarize } from '../runner/statistics.ts';

const NODES = 1_000;
const SERVICES = 200;
const REPLICAS = 100;

/** Measures reads of a large cluster. The API serves a prepared store, so the results exclude Raft's read barrier. */
export const bench: Bench = {
  name: 'status',
  description:
    'ruche status and the feed with 1,000 nodes and 20,000 tasks; baselines: ruche version, GET /nodes and GET /tasks',
  async *run({ quick, signal }) {
    const services = Array.from({ length: SERVICES }, () => ({ replicas: REPLICAS }));
    const tasks = Array.from({ length: SERVICES * REPLICAS }, (_, at) => ({
      service: `service${1 + Math.floor(at / REPLICAS)}`,
      slot: 1 + (at % REPLICAS),
      node: `node${1 + (at % NODES)}`,
      state: 'running' as const,
    }));
    const { socket, stop } = await startApi(cluster({ nodes: NODES, services, tasks }));
    const ruche =
      (...args: string[]) =>
      () =>
        timed(() => promisify(execFile)(process.execPath, ['dist/ruche.mjs', ...args]));
    const request = (path: string) => () => timed(() => download(socket, path));
    const cases = {
      command: { measure: ruche('status', '--socket', socket), baseline: ruche('version') },
      request: { measure: request('/ruche/v1/status'), baseline: request('/nodes') },
      snapshot: { measure: request('/ruche/v1/feed'), baseline: request('/tasks') },
    };
    try {
      for (const [name, pair] of Object.entries(cases)) {
        const { samples, baseline } = await alternate(quick ? 5 : 20, pair, signal);
        if (samples.length > 0) yield summarize({ bench: 'status', case: name, unit: 'ms' }, samples, baseline);
      }
    } finally {
      await stop();
    }
  },
};

/** Reads a response to its end, or a feed to the end of its snapshot. */
async function download(socketPath: string, path: string): Promise<void> {
  const [response] = await once(get({ socketPath, path }), 'response');
  if (response.statusCode !== 200) throw new Error(`${path} responded with status ${response.statusCode}`);
  for await (const chunk of response) if (chunk.includes('"Type":"sync"')) return;
}
