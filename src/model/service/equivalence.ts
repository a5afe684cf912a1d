import { compareText } from '../../base/index.ts';
import { equalCanonical } from '../json/canonical.ts';
import type { ContainerSpec, Mount } from '../spec/container-spec.ts';
import type { EndpointSpec, Placement, ServiceSpec, TaskSpec } from '../spec/service-spec.ts';
import { restartPolicy, rollbackPolicy, stopGraceMs, taskSpecOf, updatePolicy } from './policies.ts';

/*
 * Clients write the same service in different ways. For example, `docker service update` sorts the mounts, `docker stack
 * deploy` does not, and a client that edits the result of `docker service inspect` sends every default explicitly. Specs
 * are stored as they were sent, and are compared in a normal form that removes these differences.
 *
 * The normal form keeps the order of the command, the arguments, the health check, the DNS settings and the placement
 * preferences. It also keeps the order of entries that override each other, such as two values of one variable.
 */

/** Reports whether two specs describe the same service, although they may be written differently. */
export function isEquivalentSpec(a: ServiceSpec, b: ServiceSpec): boolean {
  return equalCanonical(normalService(a), normalService(b));
}

/** Whether two specs describe the same containers. If they do not, an update replaces every task. */
export function haveSameContainers(a: ServiceSpec, b: ServiceSpec): boolean {
  return equalCanonical(normalTask(taskSpecOf(a), a.EndpointSpec), normalTask(taskSpecOf(b), b.EndpointSpec));
}

/** Returns the normal form of a whole spec. */
export function normalService(spec: ServiceSpec): unknown {
  const { TaskTemplate: _task, Networks: _networks, EndpointSpec, ...rest } = spec;
  const task = taskSpecOf(spec);
  return {
    ...rest,
    TaskTemplate: normalTask(task, EndpointSpec),
    Placement: normalPlacement(task.Placement),
    UpdateConfig: updatePolicy(spec),
    RollbackConfig: rollbackPolicy(spec),
  };
}

/** Returns the normal form of everything that defines a task, except for its placement. */
export function normalTask(task: TaskSpec, endpoint: EndpointSpec | undefined): unknown {
  const { Placement: _placement, ContainerSpec = {}, Resources, Networks, ...rest } = task;
  return withoutEmptyStructs({
    ...rest,
    ContainerSpec: normalContainer(ContainerSpec),
    Resources: {
      ...Resources,
      Reservations: { ...Resources?.Reservations, GenericResources: sorted(Resources?.Reservations?.GenericResources) },
    },
    RestartPolicy: restartPolicy(task),
    Networks: sorted(
      Networks?.map((network) => ({ ...network, Aliases: asSet(network.Aliases) })),
      ({ Target = '' }) => Target,
    ),
    EndpointSpec: { ...endpoint, Mode: endpoint?.Mode ?? 'vip', Ports: sorted(endpoint?.Ports) },
  });
}

/** Returns the normal form of a task's placement. */
export function normalPlacement(placement: Placement = {}): unknown {
  return { ...placement, Constraints: asSet(placement.Constraints), Platforms: sorted(placement.Platforms) };
}

function normalContainer(container: ContainerSpec): object {
  const { Privileges } = container;
  return {
    ...container,
    Env: sorted(container.Env, (entry) => entry.split('=', 1)[0] ?? ''),
    Groups: asSet(container.Groups),
    // The engines mount parent directories first, regardless of the order in the spec.
    Mounts: sorted(container.Mounts?.map(normalMount), ({ Target = '' }) => Target),
    Hosts: normalHosts(container.Hosts),
    Secrets: sorted(container.Secrets, ({ File }) => File?.Name ?? ''),
    Configs: sorted(container.Configs, ({ File }) => File?.Name ?? ''),
    CapabilityAdd: asSet(container.CapabilityAdd?.map(capabilityName)),
    CapabilityDrop: asSet(container.CapabilityDrop?.map(capabilityName)),
    Ulimits: sorted(container.Ulimits, ({ Name = '' }) => Name),
    UserNamespace: container.UserNamespace === 'private' ? 'private' : undefined,
    StopGracePeriod: stopGraceMs(container),
    Privileges: {
      ...Privileges,
      Seccomp: { ...Privileges?.Seccomp, Mode: Privileges?.Seccomp?.Mode ?? 'default' },
      AppArmor: { ...Privileges?.AppArmor, Mode: Privileges?.AppArmor?.Mode ?? 'default' },
    },
  };
}

function normalMount(mount: Mount): Mount {
  return { ...mount, BindOptions: { ...mount.BindOptions, Propagation: mount.BindOptions?.Propagation ?? 'rprivate' } };
}

/** An entry is an address followed by names. The order matters only if a name is listed twice. */
function normalHosts(hosts: readonly string[] | undefined): readonly string[] | undefined {
  const names = (hosts ?? []).flatMap((entry) => entry.toLowerCase().trim().split(/\s+/).slice(1));
  return new Set(names).size === names.length ? hosts?.toSorted() : hosts;
}

/** Returns the name of a capability in capitals and without its prefix. */
export function capabilityName(name: string): string {
  return name.toUpperCase().replace(/^CAP_/, '');
}

function asSet(items: readonly string[] | undefined): readonly string[] | undefined {
  return items && [...new Set(items)].sort();
}

/** Sorts by a key, and keeps the order of items with the same key. By default, the key is the whole item. */
function sorted<T extends object | string>(
  items: readonly T[] | undefined,
  keyOf: (item: T) => string = contentKey,
): readonly T[] | undefined {
  return items
    ?.map((item) => ({ item, key: keyOf(item) }))
    .sort((a, b) => compareText(a.key, b.key))
    .map(({ item }) => item);
}

/** Stored specs have their fields in schema order, so equal values have equal keys. */
function contentKey(value: unknown): string {
  return JSON.stringify(value, (_name, field: unknown) => (typeof field === 'bigint' ? String(field) : field));
}

/** Removes the structs that have no fields, such as `Resources: { Limits: {} }`. List elements are kept. */
function withoutEmptyStructs(value: unknown): unknown {
  if (typeof value !== 'object' || value === null) return value;
  if (Array.isArray(value)) return value.map(withoutEmptyStructs);
  const fields = Object.entries(value)
    .map(([name, field]) => [name, withoutEmptyStructs(field)] as const)
    .filter(([, field]) => field !== undefined);
  return fields.length === 0 ? undefined : Object.fromEntries(fields);
}
