import { type DaemonAddress, fetchApi } from '../client/index.ts';
import {
  type Cluster,
  type Config,
  type ConfigSpec,
  compareTimestamps,
  isJob,
  isTerminal,
  type NetworkSpec,
  type Node,
  type Secret,
  type SecretSpec,
  type Service,
  type ServiceSpec,
  type Task,
  VXLAN_OPTION,
} from '../model/index.ts';

/** Marks the temporary services that read secrets. */
export const READER_LABEL = 'io.ruche.migrate.reader';

/** Everything that an export contains. Services refer to networks, secrets and configs by name. */
export interface Inventory {
  readonly clusterId: string;
  /** The `docker swarm` options that the source uses and that are not imported. */
  readonly settings: readonly string[];
  readonly nodes: readonly SourceNode[];
  readonly networks: readonly NetworkSpec[];
  readonly configs: readonly ConfigSpec[];
  /** A secret has no `Data` unless it has been read. */
  readonly secrets: readonly SecretSpec[];
  readonly services: readonly SourceService[];
}

export type SourceNode = Pick<Node, 'ID' | 'Spec' | 'Description' | 'Status' | 'ManagerStatus'>;

export interface SourceService {
  readonly spec: ServiceSpec;
  readonly isUpdating: boolean;
  /** Set if all tasks have exited and are not restarted, as with a database migration. */
  readonly hasFinished?: boolean;
  /** The node on which each slot last ran, in the order of the slots. `nodeId` is absent if the slot never ran. */
  readonly slots: ReadonlyArray<{ readonly slot: number; readonly nodeId?: string | undefined }>;
}

export type ListedNetwork = NetworkSpec & { readonly Id: string };
type SwarmInfo = Pick<Cluster, 'ID' | 'Spec'> & {
  readonly DataPathPort?: number;
  readonly DefaultAddrPool?: readonly string[];
};

export const hostnameOf = (node: SourceNode): string => node.Description?.Hostname ?? node.ID;

/** Reports whether creating a service would repeat work that is meant to be done once. */
export const runsOnce = (service: SourceService): boolean => isJob(service.spec) || service.hasFinished === true;

/** Reads a Swarm through one of its managers, without changing it. Rejects with the daemon's message. */
export async function readInventory(daemon: DaemonAddress): Promise<Inventory> {
  const swarm = await fetchApi<SwarmInfo>(daemon, '/swarm');
  const list = <T>(kind: string) => fetchApi<T[]>(daemon, `/${kind}`, { timeoutMs: 300_000 });
  const networks = (await list<ListedNetwork>('networks')).filter(({ Scope }) => Scope === 'swarm');
  const services = (await list<Service>('services')).filter(({ Spec }) => Spec.Labels?.[READER_LABEL] === undefined);
  const tasks = Map.groupBy(await list<Task>('tasks'), (task) => task.ServiceID);
  const names = new Map(networks.map(({ Id, Name }) => [Id, Name]));
  // The networks "host" and "bridge" have IDs in the swarm that the list omits.
  for (const { Target = '' } of services.flatMap(({ Spec }) => networksOf(Spec)))
    if (!names.has(Target)) names.set(Target, (await fetchApi<ListedNetwork>(daemon, `/networks/${Target}`)).Name);
  return {
    clusterId: swarm.ID,
    settings: settingsOf(swarm),
    nodes: await list<Node>('nodes'),
    networks: networks.map(portableNetwork),
    configs: (await list<Config>('configs')).map(({ Spec }) => Spec),
    secrets: (await list<Secret>('secrets')).map(({ Spec }) => Spec),
    services: services
      .sort((a, b) => compareTimestamps(a.CreatedAt, b.CreatedAt))
      .map((service) => ({
        spec: portableService(service, names),
        isUpdating: service.UpdateStatus?.State?.endsWith('completed') === false,
        hasFinished: hasFinished(service.Spec, tasks.get(service.ID) ?? []),
        slots: slotsOf(service.Spec, tasks.get(service.ID) ?? []),
      })),
  };
}

function settingsOf({ Spec, DataPathPort, DefaultAddrPool }: SwarmInfo): string[] {
  const history = Spec.Orchestration?.TaskHistoryRetentionLimit ?? 5;
  return [
    Spec.EncryptionConfig?.AutoLockManagers && '--autolock',
    Spec.CAConfig?.ExternalCAs?.length && '--external-ca',
    history !== 5 && `--task-history-limit ${history}`,
    DataPathPort && DataPathPort !== 4789 && `--data-path-port ${DataPathPort}`,
    ...(DefaultAddrPool ?? []).map((pool) => pool !== '10.0.0.0/8' && `--default-addr-pool ${pool}`),
  ].filter((option) => typeof option === 'string');
}

/** Returns the request that creates a listed network again. A manager also lists what it allocated and its own settings for it. */
export function portableNetwork(network: NetworkSpec): NetworkSpec {
  const {
    Name = '',
    Driver = '',
    Attachable = false,
    Ingress = false,
    Internal = false,
    EnableIPv6 = false,
    ConfigFrom,
  } = network;
  const common = { Name, Driver, Scope: 'swarm', Attachable, Ingress, Internal, Labels: network.Labels ?? {} };
  if (ConfigFrom?.Network) return { ...common, ConfigFrom };
  const { [VXLAN_OPTION]: _, ...Options } = network.Options ?? {};
  return { ...common, EnableIPv6, Options, IPAM: network.IPAM ?? {} };
}

/** Services from before Docker 1.13 have their networks outside the task template. */
function networksOf(spec: ServiceSpec) {
  return spec.TaskTemplate?.Networks ?? spec.Networks ?? [];
}

function portableService(
  { Spec, Endpoint }: Service,
  networkNames: ReadonlyMap<string, string | undefined>,
): ServiceSpec {
  const { Networks: _, ...spec } = Spec;
  const Networks = networksOf(Spec).map((each) => ({ ...each, Target: networkNames.get(each.Target ?? '') ?? '' }));
  // Clients know the ports that Swarm has chosen, so those are kept.
  const hasChosenPorts = Spec.EndpointSpec?.Ports?.some(({ PublishedPort }) => !PublishedPort);
  return {
    ...spec,
    TaskTemplate: { ...Spec.TaskTemplate, Networks },
    ...(hasChosenPorts && Endpoint?.Ports && { EndpointSpec: { ...Spec.EndpointSpec, Ports: Endpoint.Ports } }),
  };
}

/** Reports whether a service has no live task, and its restart policy does not replace the last one. */
export function hasFinished(spec: ServiceSpec, tasks: readonly Task[]): boolean {
  if (tasks.some(({ Status }) => !isTerminal(Status.State))) return false;
  const state = tasks.toSorted((a, b) => compareTimestamps(b.CreatedAt, a.CreatedAt))[0]?.Status.State;
  const condition = spec.TaskTemplate?.RestartPolicy?.Condition;
  return condition === 'none' ? state !== undefined : condition === 'on-failure' && state === 'complete';
}

/** Finds where the slots of a service last ran. Slots that are no longer in use are omitted, and a global service has one per node. */
export function slotsOf(spec: ServiceSpec, tasks: readonly Task[]): SourceService['slots'] {
  const isGlobal = (spec.Mode?.Global ?? spec.Mode?.GlobalJob) !== undefined;
  const newestFirst = tasks.toSorted((a, b) => compareTimestamps(b.CreatedAt, a.CreatedAt));
  const slots = [...Map.groupBy(newestFirst, (task) => (isGlobal ? task.NodeID : (task.Slot ?? 0))).values()];
  const isInUse = (slot: readonly Task[]) =>
    isJob(spec) || slot.some(({ DesiredState }) => ['ready', 'running'].includes(DesiredState));
  const inUse = slots.filter(isInUse);
  // A replica that has exited permanently still has data.
  const stopped = slots
    .filter((slot) => !isInUse(slot))
    .slice(0, Math.max(0, Number(spec.Mode?.Replicated?.Replicas ?? 0) - inUse.length));
  return [...inUse, ...stopped]
    .map((slot) => {
      const running = slot.find(({ Status, DesiredState }) => Status.State === 'running' && DesiredState === 'running');
      return {
        slot: slot[0]?.Slot ?? 0,
        nodeId: (running ?? slot.find(({ Status }) => Status.ContainerStatus?.ContainerID))?.NodeID,
      };
    })
    .sort((a, b) => a.slot - b.slot);
}
