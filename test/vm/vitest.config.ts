import { defineConfig } from 'vitest/config';

/** The test runner limits the time of the whole scenario. Each test builds on the last, so a failure ends the run. */
export default defineConfig({
  test: {
    include: ['test/vm/*.test.ts'],
    experimental: { viteModuleRunner: false, nodeLoader: false },
    bail: 1,
    testTimeout: 0,
    hookTimeout: 0,
    expect: { poll: { timeout: 480_000, interval: 5_000 } },
  },
});
