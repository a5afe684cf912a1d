import { describe } from 'vitest';
import { createDirectories, openEngine, openTaskEngine, removeDirectories } from '../../support/embedded.ts';
import { engineSuite } from '../../support/engine/contract/suite.ts';
import { withRuntime } from '../../support/runtimes.ts';

engineSuite({
  name: 'embedded',
  image: 'busybox',
  start: async () => {
    const directories = createDirectories();
    return {
      engine: await openEngine(directories),
      reopen: () => openEngine(directories),
      stop: async () => removeDirectories(directories),
    };
  },
});

describe('with crun', withRuntime('crun'), () => {
  engineSuite({
    name: 'embedded',
    image: 'busybox',
    start: async () => {
      const directories = createDirectories();
      return {
        engine: await openTaskEngine(directories, 'crun'),
        reopen: () => openTaskEngine(directories, 'crun'),
        stop: async () => removeDirectories(directories),
      };
    },
  });
});
