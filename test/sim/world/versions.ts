import { featureLevels, type RucheVersion } from '../../../src/model/index.ts';
import type { View } from '../../../src/store/index.ts';
import type { Plan } from '../plan/index.ts';
import type { Host } from './host.ts';
import type { World } from './world.ts';

/** Returns the simulated release for a feature level. A future release supports only that level and the previous one. */
export const versionForLevel = (level: number): RucheVersion => ({
  Version: `0.${level}.0`,
  OldestLevel: level > featureLevels.NewestLevel ? level - 1 : featureLevels.OldestLevel,
  NewestLevel: level,
});

/**
 * Returns the version that all hosts of a run start with. Most runs have the current one, so that they can use all
 * features. Every fifth has the oldest or the previous one, at which the control loops must not use anything newer.
 */
export function initialVersion(seed: number, { workload }: Plan): RucheVersion {
  const { OldestLevel, NewestLevel } = featureLevels;
  // Earlier versions make no promises to a user who panics.
  if (seed % 5 !== 0 || workload.panics) return versionForLevel(NewestLevel);
  return versionForLevel(seed % 10 === 0 ? OldestLevel : NewestLevel - 1);
}

/**
 * Returns the next version once the cluster has reached the installed version's feature level. Until then, it returns
 * the installed version, because an operator would upgrade the other hosts first.
 */
export function nextVersion(world: World, host: Host): RucheVersion {
  // A manager uses its own state, because the next version must be able to read its disk.
  const view = host.isManager ? world.daemon(host)?.manager?.view() : world.view();
  const level = view?.cluster()?.Internal.FeatureLevel ?? 0;
  return level < host.version.NewestLevel ? host.version : versionForLevel(host.version.NewestLevel + 1);
}

/**
 * Returns the version with which a host joins. A manager that is too old would be rejected, so it gets the version that
 * the cluster requires.
 */
export function versionForJoin(view: View, { isManager, version }: Host): RucheVersion {
  const level = view.cluster()?.Internal.FeatureLevel ?? 0;
  return isManager && level > version.NewestLevel ? versionForLevel(level) : version;
}

/**
 * Simulates an operator who responds to a `version-too-old` error by installing the version that the cluster requires.
 */
export function installRequiredVersion(world: World, nodeId: unknown): void {
  const host = [...world.hosts.values()].find((candidate) => candidate.nodeId === nodeId);
  const level = world.view()?.cluster()?.Internal.FeatureLevel;
  if (host === undefined || level === undefined || level <= host.version.NewestLevel) return;
  world.count('branch node too old for its cluster');
  host.version = versionForLevel(level);
  host.markFaultyUntil(world.timeline.now);
  world.stop(host, () => world.start(host));
}
