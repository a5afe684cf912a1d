import type { RucheVersion } from '../../../src/model/index.ts';
import type { View } from '../../../src/store/index.ts';
import type { Host } from './host.ts';
import type { World } from './world.ts';

/** One of the versions that follow each other: it can take part in a level of its own, and in that of the one before. */
export const versionOf = (level: number): RucheVersion => ({
  Version: `0.${level}.0`,
  OldestLevel: Math.max(1, level - 1),
  NewestLevel: level,
});

/** The version that follows, once the cluster uses all that this one brought: until then a person has the other machines to see to. */
export function versionAfter(world: World, host: Host): RucheVersion {
  // What a manager has on its own disk must be read by the next version.
  const view = host.isManager ? world.daemon(host)?.manager?.view() : world.view();
  const level = view?.cluster()?.Internal.FeatureLevel ?? 0;
  return level < host.runs.NewestLevel ? host.runs : versionOf(host.runs.NewestLevel + 1);
}

/** What a machine has that joins as a manager: one that is too old for the cluster is refused with the version to install. */
export function versionOfJoiner(view: View, { isManager, runs }: Host): RucheVersion {
  const level = view.cluster()?.Internal.FeatureLevel ?? 0;
  return isManager && level > runs.NewestLevel ? versionOf(level) : runs;
}

/** What the refusal of a node asks for, a person does: the machine gets the version that its cluster works with. */
export function installNeeded(world: World, nodeId: unknown): void {
  const host = [...world.hosts.values()].find((one) => one.nodeId === nodeId);
  const level = world.view()?.cluster()?.Internal.FeatureLevel;
  if (host === undefined || level === undefined || level <= host.runs.NewestLevel) return;
  world.count('branch node too old for its cluster');
  host.runs = versionOf(level);
  host.disturb(world.timeline.now);
  world.stop(host, () => world.start(host));
}
