import type { Invariant } from './invariant.ts';

/** Versions that work together use what all of them know. */
export const levelsFit: Invariant = {
  name: 'levels-fit',
  about: 'no manager is in a cluster whose feature level its version does not know, or does not know any more',
  observe: (world) => {
    let highest = 1;
    return {
      looked: (view) => {
        const managers = [...world.managers()].map(({ host, manager }) => ({
          host,
          own: manager.view().cluster()?.Internal.FeatureLevel,
        }));
        // The one that leads may have raised it and died since the last look: others know of it then.
        const level = Math.max(view?.cluster()?.Internal.FeatureLevel ?? 0, ...managers.map(({ own = 0 }) => own));
        if (level > highest) world.count('branch feature level raised');
        highest = Math.max(highest, level);
        for (const { host, own } of managers) {
          const { OldestLevel, NewestLevel, Version } = host.runs;
          if (highest < OldestLevel || (own !== undefined && own > NewestLevel))
            world.fail('levels-fit', `${host.name} runs ${Version} in a cluster of level ${own}`);
        }
      },
    };
  },
};
