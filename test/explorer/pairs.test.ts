import { expect, test } from 'vitest';
import { ENDPOINTS } from './endpoints.ts';
import { formatEpisode } from './report.ts';
import { pairNames } from './scenario.ts';
import { startWorker } from './simulated/start-worker.ts';

const TIMEOUT_MS = 3_600_000;

/** These call the endpoints that no main action does. */
const OTHER_PAIRS = [
  'edit,rehearsedRelease',
  'remove,removeVolume',
  'removeWithDocker,redeploy',
  'rotate,removeWithDocker',
];

test('every pair of the main actions keeps the rules, and all stated endpoints are called', {
  timeout: TIMEOUT_MS,
}, async () => {
  const rounds = [0, 1, 2].flatMap((round) => OTHER_PAIRS.map((pair) => `${pair}@${round}`));
  const names = [...pairNames(), ...rounds].values();
  const failures: string[] = [];
  const called = new Set<string>();
  const playAll = async () => {
    using worker = startWorker();
    for (const name of names) {
      const result = await worker.play({ name, shrinks: false, traces: false });
      if (result.violation !== undefined) failures.push(`${name}\n${formatEpisode(result, false)}`);
      for (const endpoint of result.endpoints ?? []) called.add(endpoint);
    }
  };
  await Promise.all([playAll(), playAll()]);

  expect(failures.join('\n\n')).toBe('');
  const stated = Object.entries(ENDPOINTS).filter(([, coverage]) => 'action' in coverage);
  expect(stated.map(([endpoint]) => endpoint).filter((endpoint) => !called.has(endpoint))).toEqual([]);
});
