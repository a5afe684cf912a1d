import { defineConfig } from 'vitest/config';
import { BaseSequencer, type TestSpecification } from 'vitest/node';
import { LONG } from './test/support/long.ts';

/** What takes minutes begins first, so that the end is not one worker's alone. */
const FIRST = [
  'daemon-kill.test.ts',
  'demo-updates.test.ts',
  'cli-walk.test.ts',
  'manager-faults.test.ts',
  'lifecycle.test.ts',
  'recovery.test.ts',
  'health.test.ts',
  'demo-scheduling.test.ts',
  'demo-cluster.test.ts',
  'lab.test.ts',
  'demo-discovery.test.ts',
  'slow-link.test.ts',
];

/**
 * Played before the others, with the processors to itself. It gives a roll-back of three tasks 7 s besides its monitor period: dockerd needs 2 of
 * them, and all beside a cluster of busy daemons.
 */
const ALONE = 'test/e2e/conformance/recorded-responses.test.ts';
const ALL = ['test/e2e/**/*.test.ts'];

class LongestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const rank = ({ moduleId }: TestSpecification) => {
      const place = FIRST.findIndex((name) => moduleId.endsWith(`/${name}`));
      return place < 0 ? FIRST.length : place;
    };
    return (await super.sort(files)).sort((a, b) => rank(a) - rank(b));
  }
}

/**
 * Tests on the real kernel and real engines, as root, no retries. Four files at a time: much of it is waiting, and what they make
 * on the machine bears names of its own, as daemons that share a machine must have. The four go on from file to file with what they
 * have loaded: no file changes what modules hold.
 */
export default defineConfig({
  test: {
    projects: [
      { extends: true, test: { name: 'alone', include: [ALONE], sequence: { groupOrder: 1 } } },
      { extends: true, test: { name: 'together', include: ALL, exclude: [ALONE], sequence: { groupOrder: 2 } } },
    ],
    tags: [LONG],
    pool: 'forks',
    isolate: false,
    experimental: { viteModuleRunner: false, nodeLoader: false },
    maxWorkers: 4,
    sequence: { sequencer: LongestFirst },
    testTimeout: 60_000,
    expect: { poll: { timeout: 20_000 } },
    hookTimeout: 120_000,
    // The CLI and dockerd, which runs itself again for each small task, are written in Go: they end long before they need their garbage collected.
    env: { GOGC: 'off', GOMEMLIMIT: '100MiB' },
  },
});
