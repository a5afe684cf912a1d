import { formatList } from '../base/index.ts';
import {
  advise,
  type Explanation,
  featureLevelError,
  isFeatureLevelHeld,
  nameOf,
  rucheVersionOf,
} from '../model/index.ts';
import type { View } from '../store/index.ts';

const HOLD_WARNING = advise`the feature level is held, so an upgrade can be undone but enables no new features: when it is complete, run "${{ Kind: 'release-upgrade' }}"`;

/**
 * Describes an unfinished upgrade and its next step. Nodes that are down count with the version that they last reported,
 * because such a manager keeps the feature level from rising, and such a worker may be unable to return. Scans all nodes.
 */
export function upgradeWarnings(view: View): Explanation[] {
  const cluster = view.cluster();
  if (cluster === undefined) return [];
  const namesByVersion = new Map<string, string[]>();
  const rejected: string[] = [];
  for (const node of view.list('node')) {
    if (node.Description?.Internal?.Ruche === undefined || node.Internal.HasLeft === true) continue;
    const name = nameOf('node', node) || node.ID;
    const version = rucheVersionOf(node.Description);
    if (featureLevelError(cluster.Internal, version)?.code === 'version-too-old') {
      rejected.push(`${name} (${version.Version})`);
      continue;
    }
    const names = namesByVersion.get(version.Version) ?? [];
    names.push(name);
    namesByVersion.set(version.Version, names);
  }
  const warnings: Explanation[] = [];
  if (rejected.length > 0)
    warnings.push(
      `some nodes cannot reconnect, because their version is too old for the cluster's feature level: upgrade ${formatList(rejected.sort())}`,
    );
  if (namesByVersion.size > 1) {
    const groups = Array.from(namesByVersion, ([version, names]) => `${version} (${formatList(names.sort())})`);
    warnings.push(
      advise`nodes run different versions of Ruche: ${formatList(groups.sort())}. To finish the upgrade, run "${{ Kind: 'upgrade-cluster' }}"`,
    );
  }
  if (isFeatureLevelHeld(cluster)) warnings.push(HOLD_WARNING);
  return warnings;
}
