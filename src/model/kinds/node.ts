import { toApiObject } from '../json/api-form.ts';
import { always, bool, string, struct } from '../json/schema.ts';
import { changedAttribute, type Kind } from '../kind.ts';
import { metaFields } from '../meta.ts';
import { describeConditions, fixConditions } from '../node/condition-types.ts';
import { conditionsOf, unreachablePeersOf } from '../node/conditions.ts';
import { tunnelKeyPrefix } from '../node/data-path.ts';
import { type Node, nodeDescriptionSchema, nodeSpecSchema } from '../node/node.ts';

export const nodeKind: Kind<Node, 'has' | 'tunnelKeyPrefix'> = {
  nameOf: (node) => node.Description?.Hostname,
  indexes: {
    tunnelKeyPrefix: ({ Description }) => {
      const keys = Description?.Internal?.TunnelKeys;
      return keys && [...new Set(keys.map(({ PublicKey }) => tunnelKeyPrefix(PublicKey)))];
    },
    // Few nodes have these properties, and frequent requests need to find them.
    has: (node) => {
      const { ConflictingPorts = [] } = node.Description?.Internal ?? {};
      const keys: string[] = [];
      if (node.ManagerStatus !== undefined) keys.push('managerStatus');
      if (node.Status.State === 'disconnected' || node.Status.State === 'down') keys.push('noDaemon');
      if (ConflictingPorts.length > 0) keys.push('portConflicts');
      if (unreachablePeersOf(node) !== undefined) keys.push('unreachablePeers');
      if (conditionsOf(node).length > 0) keys.push('conditions');
      if (node.Description?.Internal?.Proxy?.BusyTasks !== undefined) keys.push('busyTasks');
      if (node.Description?.Internal?.Proxy?.OmittedRoutes !== undefined) keys.push('omittedRoutes');
      const { FailingRoutes, FailingTasks } = node.Description?.Internal?.Proxy ?? {};
      if (node.Status.State !== 'down' && (FailingRoutes || FailingTasks)) keys.push('failingRequests');
      return keys.length > 1 ? keys : keys[0];
    },
  },
  present: (node, apiMinor) => toApiObject(nodeApiSchema, node, apiMinor),
  events: {
    attributes: (before, after) => ({
      ...changedAttribute('availability', before.Spec.Availability, after.Spec.Availability),
      ...changedAttribute('role', before.Spec.Role, after.Spec.Role),
      ...changedAttribute('state', before.Status.State, after.Status.State),
      ...changedAttribute('diskpressure', diskPressureAttribute(before), diskPressureAttribute(after)),
      ...conditionAttributes(before, after),
      ...changedAttribute('leader', leaderAttribute(before), leaderAttribute(after)),
      ...changedAttribute('reachability', before.ManagerStatus?.Reachability, after.ManagerStatus?.Reachability),
    }),
  },
};

function diskPressureAttribute(node: Node): string {
  return String(node.Description?.Internal?.DiskPressure !== undefined);
}

/** Returns the old and new condition types if they changed, with the cause and the fix of the new ones. */
function conditionAttributes(before: Node, after: Node): Readonly<Record<string, string>> {
  const types = (node: Node) =>
    conditionsOf(node)
      .map(({ Type }) => Type)
      .join(',') || 'none';
  const changed = changedAttribute('conditions', types(before), types(after));
  const conditions = conditionsOf(after);
  if (types(before) === types(after) || conditions.length === 0) return changed;
  return {
    ...changed,
    'conditions.message': describeConditions(conditions),
    'conditions.fix': fixConditions(conditions),
  };
}

function leaderAttribute({ ManagerStatus }: Node): string | undefined {
  return ManagerStatus === undefined ? undefined : String(ManagerStatus.Leader === true);
}

const nodeApiSchema = struct('Node', {
  ...metaFields,
  Spec: always(nodeSpecSchema),
  Description: always(nodeDescriptionSchema),
  Status: always(struct('NodeStatus', { State: string(), Message: string(), Addr: string() })),
  ManagerStatus: struct('ManagerStatus', { Leader: bool(), Reachability: string(), Addr: string() }),
});
