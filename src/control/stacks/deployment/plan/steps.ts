/**
 * Lists the steps that plan a deployment. A group is a set of services that must run on one node, with their volumes
 * there.
 */
import { withManualChanges } from './checkout/applied-variables.ts';
import { withAuthors } from './checkout/input-authors.ts';
import { withUpdatedDotenv } from './checkout/kept-variables.ts';
import { type DeployRequest, type RequestInputs, readImages } from './inputs.ts';
import { withColocation } from './placement/colocation.ts';
import { type ProposedRevision, withViolations } from './proposed-revision.ts';
import { resolveNames } from './request/resolve-names.ts';
import { withComposeStartup } from './specs/compose-startup.ts';
import { withDefaultOverlap, withDefaultStrategy, withWrittenOrders } from './specs/update-order.ts';
import { withDatabaseDirectories, withDumpSchedules } from './volumes/databases.ts';
import { withExistingVolumes } from './volumes/existing-volumes.ts';
import { nameImplicitVolumes } from './volumes/implicit-volumes.ts';
import { protectionNeeds, withDataMoves, withProtectionLabels } from './volumes/protection.ts';
import { withSharedReplicas } from './volumes/shared-replicas.ts';
import { withStandbyAdvice, withStandbyGroups } from './volumes/standby-groups.ts';

/** One step from a request to a revision. It returns the revision with its own changes and findings, and has no side effects. */
export interface PlanStep {
  readonly name: string;
  run(proposed: ProposedRevision, request: DeployRequest, inputs: RequestInputs): ProposedRevision;
}

/**
 * The steps that turn a request into a revision, in order. The first one gets the services as they were requested. The request
 * never changes, so later steps read the specs from the revision. A rule that changes nothing belongs to admission instead.
 *
 * The order matters. Anonymous volumes must have names before anything looks for their data. The records of existing volumes
 * must be there before services are colocated, because a group goes to the node that has its data. Standbys cover the groups
 * that colocation has formed. Compose's startup labels are added only to services that change, so that step must see all other
 * changes to the specs. Manual changes are merged last, because they are found by a comparison with completely planned specs.
 */
export const PLAN_STEPS: readonly PlanStep[] = [
  { name: 'name-anonymous-volumes', run: nameAnonymousVolumes },
  {
    name: 'record-databases',
    run: (proposed, _request, inputs) => withDatabaseDirectories(proposed, readImages(inputs)),
  },
  {
    name: 'share-data-of-replicas',
    run: (proposed, _request, { volumes }) => withSharedReplicas(proposed, volumes?.inventory.volumes),
  },
  {
    name: 'apply-protection',
    run: (proposed, { sent, accepted }) => withProtectionLabels(proposed, sent.Protection, accepted),
  },
  { name: 'schedule-dumps', run: withDumpSchedules },
  { name: 'resolve-names', run: resolveObjects },
  { name: 'adopt-existing-volumes', run: adoptExistingVolumes },
  {
    name: 'plan-data-moves',
    run: (proposed, { sent }, { volumes }) => withDataMoves(proposed, sent.Protection, volumes?.sizes),
  },
  { name: 'colocate-services', run: colocateServices },
  { name: 'assign-standbys', run: withStandbyGroups },
  { name: 'apply-written-orders', run: withWrittenOrders },
  { name: 'recommend-standbys', run: withStandbyAdvice },
  { name: 'start-as-compose', run: withComposeStartup },
  { name: 'limit-default-overlap', run: withDefaultOverlap },
  { name: 'choose-default-strategy', run: withDefaultStrategy },
  { name: 'find-databases', run: findDatabases },
  { name: 'skip-snapshots', run: (proposed, { sent }) => ({ ...proposed, skipsSnapshots: sent.SkipsSnapshots }) },
  { name: 'update-kept-variables', run: withUpdatedDotenv },
  { name: 'record-authors', run: (proposed, { sent }, { caller }) => withAuthors(proposed, sent, caller.author) },
  { name: 'keep-manual-changes', run: withManualChanges },
];

function nameAnonymousVolumes(proposed: ProposedRevision, { accepted }: DeployRequest, inputs: RequestInputs) {
  const images = readImages(inputs);
  if (images === undefined) return proposed;
  const { view, content } = proposed;
  const { services, findings } = nameImplicitVolumes(view, accepted, images);
  return withViolations({ ...proposed, content: { ...content, Services: services } }, 'anonymous-volumes', findings);
}

function findDatabases(proposed: ProposedRevision, _request: DeployRequest, inputs: RequestInputs) {
  const names = [...(readImages(inputs) ?? [])].flatMap(([name, { database }]) => (database === undefined ? [] : name));
  return { ...proposed, databases: new Set(names) };
}

function colocateServices(proposed: ProposedRevision, { sent }: DeployRequest, { localNode, hosts }: RequestInputs) {
  return withColocation(proposed, localNode, hosts, protectionNeeds(proposed, sent.Protection));
}

/** Replaces the names of networks, secrets and configs with IDs, and prepares the creation of the missing ones. */
function resolveObjects(
  proposed: ProposedRevision,
  { accepted }: DeployRequest,
  { now, random, caller }: RequestInputs,
) {
  caller.authorizeNetworks(accepted.networks);
  return resolveNames(proposed, accepted, { now, random, permissions: caller.permissions, visible: caller.visible });
}

/**
 * Creates records for the volumes that the nodes already have. This includes the anonymous volumes that are about to be
 * named, which their nodes do not list yet, because they get their names only just before the commit.
 */
function adoptExistingVolumes(
  proposed: ProposedRevision,
  { sent }: DeployRequest,
  { now, random, volumes }: RequestInputs,
) {
  if (volumes === undefined) return proposed;
  const { anonymous, inventory } = volumes;
  const named = anonymous.map(({ nodeId, volume }) => ({ NodeID: nodeId, Name: volume.Name, Stack: proposed.stack }));
  const others = inventory.volumes.filter(
    ({ Name, NodeID }) => !named.some((volume) => volume.Name === Name && volume.NodeID === NodeID),
  );
  const context = { now, random, allowsEmptyVolumes: sent.AllowsEmptyVolumes === true, anonymous: named };
  return withExistingVolumes(proposed, { ...inventory, volumes: [...named, ...others] }, context);
}
