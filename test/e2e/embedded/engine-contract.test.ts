import { makeDirectories, openEngine, removeDirectories } from '../../support/embedded.ts';
import { engineSuite } from '../../support/engine/contract/suite.ts';

engineSuite({
  name: 'embedded',
  image: 'busybox',
  start: async () => {
    const directories = makeDirectories();
    return {
      engine: await openEngine(directories),
      reopen: () => openEngine(directories),
      end: async () => removeDirectories(directories),
    };
  },
});
