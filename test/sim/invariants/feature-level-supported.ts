import type { Invariant } from './invariant.ts';

/** Checks that a mixed-version cluster only uses a feature level that all its managers support. */
export const featureLevelSupported: Invariant = {
  name: 'feature-level-supported',
  description: "every manager runs a version that supports the cluster's feature level",
  observe: (world) => {
    let highest = 1;
    return {
      onTick: (view) => {
        const managers = [...world.managers()].map(({ host, manager }) => ({
          host,
          localLevel: manager.view().cluster()?.Internal.FeatureLevel,
        }));
        // The leader may have raised the level and died since the last check, in which case only the followers have it.
        const level = Math.max(
          view?.cluster()?.Internal.FeatureLevel ?? 0,
          ...managers.map(({ localLevel = 0 }) => localLevel),
        );
        if (level > highest) world.count('branch feature level raised');
        highest = Math.max(highest, level);
        for (const { host, localLevel } of managers) {
          const { OldestLevel, NewestLevel, Version } = host.version;
          if (highest < OldestLevel || (localLevel !== undefined && localLevel > NewestLevel))
            world.fail(
              'feature-level-supported',
              `${host.name} runs version ${Version} in a cluster at feature level ${localLevel}`,
            );
        }
      },
    };
  },
};
