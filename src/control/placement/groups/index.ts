/**
 * Says which services stay together. The scheduler, deployments, moves, drains, failovers, snapshots and rollbacks of data all
 * ask this module. See docs/design/groups.md.
 *
 * A group is the set of services on one node that are connected by ties, directly or through others. Two services are tied if they
 * write to the same local volume, or if one of them requires the node of the other with `ruche.placement.with`. The direction of
 * that rule does not matter here, because neither side can change its node alone without violating it. A deployment writes such a
 * rule for every other reason to share a node, such as a volume that one service only reads, or the API socket.
 *
 * A global service and a one-off task are never members, because they do not change their node.
 */
export { findGroup, type Group, nodesAffectedBy } from './live-groups.ts';
export { findMovingGroup, type MovingGroup } from './moving-groups.ts';
export {
  describeSeparateGroups,
  findLiveProtectedGroups,
  findProtectedGroups,
  findProtectedSpecs,
} from './protected-groups.ts';
export {
  type AffinityGroup,
  affinityWarnings,
  hasAffinityRules,
  type Link,
  type Relations,
  RuleGraph,
  relatedServices,
  relationsOf,
} from './relations.ts';
export { describeSnapshots, pooledRecordsOfGroup, snapshotGroupOf } from './snapshot-groups.ts';
export { SpecRules } from './spec-rules.ts';
export { findUnboundServices, servicesRequiredBy, servicesTiedTo } from './ties.ts';
