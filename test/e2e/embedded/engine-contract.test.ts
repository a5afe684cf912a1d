import { createDirectories, openEngine, removeDirectories } from '../../support/embedded.ts';
import { engineSuite } from '../../support/engine/contract/suite.ts';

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
