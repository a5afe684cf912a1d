import { formatList } from '../base/index.ts';
import {
  type Cluster,
  type Feature,
  type FeatureLevel,
  featureLevels,
  hasFeatureLevel,
  isFeatureLevelHeld,
  kinds,
  nameOf,
  quoteCommand,
  releaseOfLevel,
  rucheVersionOf,
} from '../model/index.ts';
import type { Precondition, Transaction } from './change.ts';
import { storeError } from './errors.ts';
import type { TableName, Tables } from './tables.ts';
import type { View } from './view.ts';

/** The preconditions that the previous release lacks. Its managers reject an entry that has one. */
const preconditionLevels: Partial<Record<Precondition['kind'], FeatureLevel>> = {};

/**
 * Checks that every node can understand a transaction. The proposer calls this for all writes, so a feature only has to
 * declare its level. The level never decreases, so the result is still valid when the transaction commits.
 *
 * @throws `feature-unavailable` if the transaction uses a kind, label or field that is newer than the cluster's level.
 */
export function checkFeatureLevel(view: View, transaction: Transaction): void {
  const cluster = view.cluster();
  // The first transaction creates the cluster. At the newest level, which is the usual case, everything is allowed.
  if (cluster === undefined || cluster.Internal.FeatureLevel >= featureLevels.NewestLevel) return;
  for (const feature of featuresOf(transaction)) requireFeature(view, feature);
}

/**
 * Checks a feature directly. A handler needs this only if it has an effect before it writes, or writes nothing.
 *
 * @throws `feature-unavailable`, which names the nodes to upgrade, if the cluster has not reached the feature's level.
 */
export function requireFeature(view: View, { name, level }: Feature): void {
  const cluster = view.cluster();
  if (cluster === undefined || hasFeatureLevel(view, level)) return;
  const remedy = describeRemedy(view, cluster, level);
  throw storeError('feature-unavailable', { feature: name, release: releaseOfLevel[level], remedy });
}

function* featuresOf({ preconditions, changes }: Transaction): Generator<Feature> {
  // An older manager stops on any mention of a table that it does not have.
  const tables = new Set([...preconditions, ...changes].map(({ table }) => table));
  for (const table of tables) {
    const { level } = kinds[table];
    if (level !== undefined) yield { name: `the object type ${table}`, level };
  }
  for (const change of changes) if (change.kind === 'put') yield* objectFeatures(change.table, change.object);
  // These come last, so that an error names what the user wrote if it can.
  for (const { kind } of preconditions) {
    const level = preconditionLevels[kind];
    if (level !== undefined) yield { name: `the precondition ${kind}`, level };
  }
}

function objectFeatures<T extends TableName>(table: T, object: Tables[T]): Iterable<Feature> {
  return kinds[table].features?.(object) ?? [];
}

function describeRemedy(view: View, cluster: Cluster, level: number): string {
  const outdated: string[] = [];
  for (const node of view.list('node')) {
    const { Version, NewestLevel } = rucheVersionOf(node.Description);
    if (NewestLevel < level) outdated.push(`${nameOf('node', node) || node.ID} (${Version})`);
  }
  const steps: string[] = [];
  if (outdated.length > 0) steps.push(`upgrade ${formatList(outdated.sort())}`);
  if (isFeatureLevelHeld(cluster))
    steps.push(`end the hold on the feature level with ${quoteCommand({ Kind: 'release-upgrade' })}`);
  return steps.length > 0 ? steps.join(', and then ') : 'the feature level is about to rise, so try again';
}
