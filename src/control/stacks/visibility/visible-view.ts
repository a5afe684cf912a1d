/**
 * The cluster's state as a user of some stacks may see it. Lookups, counts and errors for such a user go through it.
 */
import { RucheError } from '../../../base/index.ts';
import {
  grantableNames,
  type Network,
  type Permissions,
  type Secret,
  type Service,
  type Task,
} from '../../../model/index.ts';
import type { TableName, Tables, View } from '../../../store/index.ts';
import { stackOf, stackOfTask } from '../deployment/stack-of.ts';

/**
 * Returns a view without the services, tasks, networks, secrets and configs that the permissions do not cover. It
 * returns `view` itself if they cover all stacks, or if the caller is not a user.
 *
 * Use the result to resolve names and to describe objects. Checks for conflicts and capacity need the full view.
 */
export function visibleView(view: View, permissions: Permissions | undefined): View {
  if (permissions === undefined || permissions.viewsAllStacks) return view;
  const isVisible = (table: TableName, object: unknown) => isObjectVisible(view, permissions, table, object);
  const only = <T extends TableName>(table: T, objects: Iterable<Tables[T]>) =>
    [...objects].filter((object) => isVisible(table, object));
  return {
    get index() {
      return view.index;
    },
    get storeTime() {
      return view.storeTime;
    },
    cluster: () => view.cluster(),
    get(table, id) {
      const object = view.get(table, id);
      return object !== undefined && isVisible(table, object) ? object : undefined;
    },
    list: (table) => only(table, view.list(table)),
    count: (table) => only(table, view.list(table)).length,
    byName: (table, name) => only(table, view.byName(table, name)),
    find: (table, index, key) => only(table, view.find(table, index, key)),
    byIdPrefix: (table, prefix) => only(table, view.byIdPrefix(table, prefix)),
    tasksOfService: (serviceId) => only('task', view.tasksOfService(serviceId)),
    tasksOfSlot: (serviceId, slot) => only('task', view.tasksOfSlot(serviceId, slot)),
    tasksOfNode: (nodeId) => only('task', view.tasksOfNode(nodeId)),
    // These methods take the ID of an object that the caller has already found, or they describe the nodes.
    template: (serviceId, specVersion) => view.template(serviceId, specVersion),
    slotsOfService: (serviceId) => view.slotsOfService(serviceId),
    taskTotals: (serviceId) => view.taskTotals(serviceId),
    addressOwners: (networkId) => view.addressOwners(networkId),
    liveNodeCount: () => view.liveNodeCount(),
    smallestDataPathMtu: () => view.smallestDataPathMtu(),
    buildOrigins: () => view.buildOrigins(),
  };
}

/** The casts are safe, because `object` is a row of `table`. */
function isObjectVisible(view: View, permissions: Permissions, table: TableName, object: unknown): boolean {
  if (table === 'service') return permissions.views(stackOf(object as Service));
  if (table === 'task') {
    const task = object as Task;
    return permissions.views(stackOfTask(view, task, view.template(task.ServiceID, task.Internal.SpecVersion)));
  }
  if (table !== 'network' && table !== 'secret' && table !== 'config') return true;
  const named = object as Network | Secret;
  const names = table === 'network' ? [named.Spec.Name] : grantableNames(object as Secret);
  return permissions.views(stackOf(named)) || names.some((name) => permissions.allows(`${table}:${name}`));
}

/** Reports whether some containers and volumes of a node are hidden from a user. */
export function hasHiddenContainers(permissions: Permissions | undefined): boolean {
  return permissions !== undefined && !permissions.viewsAllStacks && !permissions.allows('containers');
}

/** Returns an error about a conflict without the names and IDs of the objects that the permissions do not cover. */
export function withoutHiddenNames(error: unknown, view: View, permissions: Permissions): unknown {
  if (!(error instanceof RucheError)) return error;
  const message = anonymousMessage(error, view, visibleView(view, permissions));
  const { code, kind, retryable } = error;
  return message === undefined ? error : new RucheError({ code, kind, retryable, message });
}

function anonymousMessage({ code, params, message }: RucheError, view: View, visible: View): string | undefined {
  const hasId = (table: TableName, id: unknown) => visible.get(table, String(id)) !== undefined;
  const hasName = (table: TableName, name: unknown) => visible.byName(table, String(name)).length > 0;
  if (code === 'port-in-use' && !hasId('service', params.id))
    return `port '${params.port}' is already in use by a service outside your stacks`;
  if (code === 'network-in-use' && !hasId('service', params.userId) && !hasId('task', params.userId))
    return `network ${params.id} is in use outside your stacks`;
  if (code === 'subnet-in-use' && !hasName('network', params.network))
    return `subnet ${params.subnet} overlaps a network outside your stacks: choose another subnet`;
  if (code === 'vxlan-id-in-use' && !hasName('network', params.network))
    return `VXLAN ID ${params.id} is already used by a network outside your stacks: choose another ID`;
  if (code === 'route-secret-in-use' && !hasName('service', params.service))
    return `secret '${params.name}' is in use outside your stacks`;
  if (code === 'volume-operation-impossible') {
    // Hide every word that is the name of a service which the user may not see. The error can name any service that
    // shares a volume.
    const isHidden = (word: string) => view.byName('service', word).length > 0 && !hasName('service', word);
    return message.split(/[^\w-]+/).some(isHidden) ? 'a service that you do not operate uses the volume' : undefined;
  }
  if (code !== 'object-in-use') return undefined;
  const services = [params.services].flat();
  const own = services.filter((name) => hasName('service', name));
  if (own.length === services.length) return undefined;
  return `${params.object} '${params.name}' is in use outside your stacks${own.length > 0 ? `, and by ${own.join(', ')}` : ''}`;
}
