import { defineConfig } from 'vitest/config';
import { bundleHelpers } from './tools/bundle.ts';

const shared = {
  pool: 'threads',
  // These deadlines only end a test that hangs. They are generous so that the tests pass on a slow, busy machine.
  testTimeout: 300_000,
  hookTimeout: 300_000,
  expect: { poll: { timeout: 60_000 } },
  // Files of a thread share what they have loaded: loading it anew for each took longer than its tests.
  isolate: false,
  // Node.js loads the sources itself, as it does for tools and benches: a quarter less processor time than through Vite.
  experimental: { viteModuleRunner: false, nodeLoader: false },
} as const;

/** Has the clock of its thread for itself: what a test of others left to run there would ask for the real one. */
const simulator = 'test/sim/**/*.test.ts';

export default defineConfig({
  test: {
    // On two processors: half of the time goes to tests of whole nodes, which wait for their elections.
    maxWorkers: 3,
    projects: [
      {
        // As in the bundle: from its sources each of these threads would load hundreds of files.
        define: { BUNDLED_HELPERS: JSON.stringify(await bundleHelpers()) },
        test: {
          ...shared,
          name: 'unit',
          include: ['{src,bench,tools}/**/*.test.ts', 'test/{tidy,support,conformance,golden}/**/*.test.ts'],
        },
      },
      { test: { ...shared, name: 'simulator', include: [simulator] } },
    ],
  },
});
