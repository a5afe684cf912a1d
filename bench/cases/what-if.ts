import { startApi } from '../../test/conformance/harness/start-api.ts';
import { cluster } from '../../test/support/store/fixtures.ts';
import { alternate, type Bench, timed } from '../runner/bench.ts';
import { summarize } from '../runner/statistics.ts';

const REPLICAS = 20;

const cases = [
  { name: 'each of 50 nodes, 1,000 tasks', nodes: 50, services: 50, path: '/ruche/v1/resilience' },
  { name: 'one of 1,000 nodes, 20,000 tasks', nodes: 1_000, services: 1_000, path: '/ruche/v1/what-if?lose=node1' },
];

/** Measures predictions. The API serves a prepared store, so the results exclude Raft's read barrier. */
export const bench: Bench = {
  name: 'what-if',
  description: 'predict the loss of nodes, in ms; baseline: GET /tasks',
  async *run({ quick, signal }) {
    for (const { name, nodes, services, path } of cases) {
      const tasks = Array.from({ length: services * REPLICAS }, (_, index) => ({
        service: `service${1 + Math.floor(index / REPLICAS)}`,
        slot: 1 + (index % REPLICAS),
        node: `node${1 + (index % nodes)}`,
        state: 'running' as const,
      }));
      const specs = Array.from({ length: services }, () => ({ replicas: REPLICAS }));
      const api = await startApi(cluster({ nodes, services: specs, tasks }));
      const request = (target: string) => () =>
        timed(async () => {
          const { status } = await api.request('GET', target);
          if (status !== 200) throw new Error(`GET ${target} returned status ${status}`);
        });
      try {
        const pair = { measure: request(path), baseline: request('/tasks') };
        const { samples, baseline } = await alternate(quick ? 3 : 10, pair, signal);
        if (samples.length > 0) yield summarize({ bench: 'what-if', case: name, unit: 'ms' }, samples, baseline);
      } finally {
        await api.stop();
      }
    }
  },
};
