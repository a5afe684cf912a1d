import { LEVEL_0_2 } from '../cluster/feature-level.ts';
import { toApiObject } from '../json/api-form.ts';
import { always, bool, string, struct } from '../json/schema.ts';
import { changedAttribute, type Kind } from '../kind.ts';
import { metaFields } from '../meta.ts';
import { diskPressureOf } from './disk-pressure.ts';
import { type Node, nodeDescriptionSchema, nodeSpecSchema } from './node.ts';

export const nodeKind: Kind<Node, 'has'> = {
  level: LEVEL_0_2,
  nameOf: (node) => node.Description?.Hostname,
  indexes: {
    // Few nodes have these properties, and frequent requests need to find them.
    has: ({ Description, ManagerStatus }) => {
      const hasConflicts = (Description?.Internal?.ConflictingPorts?.length ?? 0) > 0;
      if (ManagerStatus === undefined) return hasConflicts ? 'portConflicts' : undefined;
      return hasConflicts ? ['managerStatus', 'portConflicts'] : 'managerStatus';
    },
  },
  present: (node, apiMinor) => toApiObject(nodeApiSchema, node, apiMinor),
  events: {
    attributes: (before, after) => ({
      ...changedAttribute('availability', before.Spec.Availability, after.Spec.Availability),
      ...changedAttribute('role', before.Spec.Role, after.Spec.Role),
      ...changedAttribute('state', before.Status.State, after.Status.State),
      ...changedAttribute('diskpressure', diskPressureAttribute(before), diskPressureAttribute(after)),
      ...changedAttribute('leader', leaderAttribute(before), leaderAttribute(after)),
      ...changedAttribute('reachability', before.ManagerStatus?.Reachability, after.ManagerStatus?.Reachability),
    }),
  },
};

function diskPressureAttribute(node: Node): string {
  return String(diskPressureOf(node) !== undefined);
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
