import { defineConfig } from 'vitest/config';
import { isFastTier } from './test/support/tier.ts';
import { pureFolders } from './test/tidy/rules.ts';
import { bundleHelpers } from './tools/bundle.ts';
import { shareCompileCache } from './tools/compile-cache.ts';
import { changesOfBranch } from './tools/test-changes.ts';
import { filesOmittedFromFastTier } from './tools/test-suites.ts';

shareCompileCache();

const shared = {
  exclude: isFastTier ? filesOmittedFromFastTier(changesOfBranch()) : [],
  // Many tests start programs. In a shared process, each `fork` would copy the page tables of all workers and stall them.
  pool: 'forks',
  // These deadlines only end a test that hangs. They are generous so that the tests pass on a slow, busy machine.
  testTimeout: 300_000,
  hookTimeout: 300_000,
  expect: { poll: { timeout: 60_000 } },
  // Test files in one worker share loaded modules, because reloading them takes longer than the tests themselves.
  isolate: false,
  // Node.js loads the sources directly, which uses 25% less CPU time than loading them through Vite.
  experimental: { viteModuleRunner: false, nodeLoader: false },
} as const;

/** The simulator replaces the global clock, so it cannot share a worker with tests that leave real timers running. */
const simulator = 'test/sim/**/*.test.ts';

const pure = pureFolders.map((folder) => `${folder}**/*.test.ts`);

export default defineConfig({
  test: {
    // Use more workers than CPUs, because tests of whole nodes spend much of their time waiting for elections.
    maxWorkers: 3,
    coverage: { include: ['src/**/*.ts'], reporter: ['text-summary', 'html', 'lcovonly'] },
    projects: [
      {
        // Use bundled helper threads, as production does. Each would otherwise load hundreds of source files.
        define: { BUNDLED_HELPERS: JSON.stringify(await bundleHelpers()) },
        test: {
          ...shared,
          name: 'unit',
          exclude: [...shared.exclude, ...pure],
          include: ['{src,bench,tools}/**/*.test.ts', 'test/{tidy,support,conformance,golden}/**/*.test.ts'],
        },
      },
      { test: { ...shared, name: 'pure', include: pure } },
      { test: { ...shared, name: 'simulator', include: [simulator] } },
    ],
  },
});
