import {
  type ConditionType,
  type Constraint,
  effectiveTaskSpec,
  equalCanonical,
  type HostNeeds,
  hasHttpRoutes,
  hostNeedsOf,
  INGRESS,
  isEncrypted,
  joinsIngress,
  maxReplicasPerNode,
  type Network,
  parseConstraints,
  pinOf,
  reservations,
  type TaskSpec,
  type TaskTemplate,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import type { ConditionNeeds } from '../../replicas/tasks/index.ts';

const none: readonly never[] = [];

/** What a task requires of its node. Amounts are plain numbers, so that the hot path needs no conversions. */
export interface Requirements extends ConditionNeeds {
  /** A key that is equal for requests with the same static requirements, which do not depend on a node's tasks. */
  readonly nodeKey: string;
  readonly nanoCpus: number;
  readonly memoryBytes: number;
  /** Generic resource amounts by kind. */
  readonly generic: ReadonlyArray<{ readonly kind: string; readonly amount: number }>;
  /** The devices and addresses that the node must have. Its GPUs must also be free. */
  readonly hostNeeds: HostNeeds | undefined;
  readonly constraints: readonly Constraint[];
  readonly platforms: ReadonlyArray<{ readonly architecture: string; readonly os: string }>;
  readonly volumeDrivers: readonly string[];
  /** Whether the task writes to named local volumes, which tie its slot to a node. */
  readonly hasMounts: boolean;
  readonly logDriver: string | undefined;
  /** The drivers of the task's networks, except for overlay, which every node has. */
  readonly networkDrivers: readonly string[];
  /** Whether any of the task's networks is encrypted. */
  readonly encryption: boolean;
  /** Whether the task is attached to a swarm network. Published ports alone do not count. */
  readonly swarmNetworks: boolean;
  /** Host-mode published ports, such as `tcp/8080`. */
  readonly hostPorts: readonly string[];
  /** Maximum number of the service's tasks per node. 0 means no limit. */
  readonly maxReplicas: number;
  /** Labels to spread over, in order of precedence. */
  readonly spread: ReadonlyArray<{ readonly owner: 'node' | 'engine'; readonly label: string }>;
}

/** The unparsed template fields that affect placement. */
interface PlacementInputs {
  readonly spec: Pick<TaskSpec, 'Placement' | 'Resources' | 'LogDriver'>;
  readonly volumeDrivers: readonly string[];
  readonly hasMounts: boolean;
  readonly hostPorts: readonly string[];
  readonly hostNeeds: HostNeeds | undefined;
  readonly networkNeeds: NetworkRequirements;
  readonly imageArchitectures: readonly string[];
}

/** Number of distinct requirement sets that are cached. A miss costs one comparison of 0.1 to 0.4 µs per entry. */
const MAX_CACHED = 8;

/**
 * Shares one requirements object among templates with the same placement settings. Thousands of services typically
 * differ in what they run, but not in where. See `single, constraint` in the `scheduler` benchmark.
 */
export class RequirementsInterner {
  /** Ordered by most recent use. */
  #entries: readonly { readonly inputs: PlacementInputs; readonly requirements: Requirements }[] = none;

  get(template: TaskTemplate, networkNeeds = noNetworks): Requirements {
    const inputs = placementInputs(template, networkNeeds);
    if (inputs === undefined) return ANY_NODE;
    const [last] = this.#entries;
    if (last !== undefined && isSame(last.inputs, inputs)) return last.requirements;
    const match = this.#entries.find((entry) => isSame(entry.inputs, inputs)) ?? {
      inputs,
      requirements: parseRequirements(inputs),
    };
    this.#entries = [match, ...this.#entries.filter((entry) => entry !== match).slice(0, MAX_CACHED - 1)];
    return match.requirements;
  }
}

/** Compares field by field, because most fields are usually unset. */
function isSame(a: PlacementInputs, b: PlacementInputs): boolean {
  return (
    equalCanonical(a.spec.Placement, b.spec.Placement) &&
    equalCanonical(a.spec.Resources?.Reservations, b.spec.Resources?.Reservations) &&
    a.spec.LogDriver?.Name === b.spec.LogDriver?.Name &&
    equalCanonical(a.volumeDrivers, b.volumeDrivers) &&
    a.hasMounts === b.hasMounts &&
    equalCanonical(a.hostPorts, b.hostPorts) &&
    equalCanonical(a.hostNeeds, b.hostNeeds) &&
    equalCanonical(a.imageArchitectures, b.imageArchitectures) &&
    equalCanonical(a.networkNeeds, b.networkNeeds)
  );
}

/** The requirements of most templates: any node is acceptable. */
export const ANY_NODE: Requirements = {
  nodeKey: '',
  nanoCpus: 0,
  memoryBytes: 0,
  generic: none,
  hostNeeds: undefined,
  constraints: none,
  platforms: none,
  volumeDrivers: none,
  hasMounts: false,
  logDriver: undefined,
  networkDrivers: none,
  encryption: false,
  swarmNetworks: false,
  usesDataPath: false,
  hostPorts: none,
  maxReplicas: 0,
  spread: none,
};

/** Like `flatMap`, but returns a shared empty list for empty input, which is the common case. */
function flatMapShared<T, R>(items: readonly T[] | undefined, transform: (item: T) => readonly R[]): readonly R[] {
  return items === undefined || items.length === 0 ? none : items.flatMap(transform);
}

function placementInputs(template: TaskTemplate, networkNeeds: NetworkRequirements): PlacementInputs | undefined {
  const { EndpointSpec } = template;
  const Spec = effectiveTaskSpec(template);
  const { Resources, Placement, LogDriver, ContainerSpec } = Spec;
  const hostNeeds = hostNeedsOf(ContainerSpec, template.ServiceLabels);
  const specified = hostNeeds ?? Resources ?? Placement ?? LogDriver ?? ContainerSpec?.Mounts ?? EndpointSpec?.Ports;
  const imageArchitectures = pinnedArchitectures(template);
  if (specified === undefined && networkNeeds === noNetworks && imageArchitectures.length === 0) return undefined;
  return {
    spec: Spec,
    volumeDrivers: volumeDrivers(template),
    hasMounts: Spec.ContainerSpec?.Mounts !== undefined,
    hostPorts: flatMapShared(EndpointSpec?.Ports, ({ Protocol, PublishMode, PublishedPort = 0 }) =>
      PublishMode === 'host' && PublishedPort > 0 ? [`${Protocol ?? 'tcp'}/${PublishedPort}`] : none,
    ),
    hostNeeds,
    networkNeeds,
    imageArchitectures,
  };
}

/**
 * Returns the architectures of an image that was built or loaded in the cluster, or none if any node may run it. The
 * names of 32-bit architectures vary too much to compare them, and 64-bit nodes often run such images.
 */
function pinnedArchitectures({ Image }: TaskTemplate): readonly string[] {
  const pin = pinOf(Image);
  if (pin?.Source !== 'cluster') return none;
  const architectures = pin.Images.map(({ Architecture = '' }) => Architecture);
  return architectures.every((name) => name === 'amd64' || name === 'arm64') ? architectures : none;
}

function parseRequirements(inputs: PlacementInputs): Requirements {
  const { spec, volumeDrivers, hasMounts, hostPorts, hostNeeds, networkNeeds } = inputs;
  const { Placement } = spec;
  const reserved = reservations(spec);
  // The spec may still have the platforms that the docker CLI found for an earlier image from a registry.
  const imagePlatforms = inputs.imageArchitectures.map((Architecture) => ({ Architecture, OS: 'linux' }));
  const platforms = imagePlatforms.length > 0 ? imagePlatforms : Placement?.Platforms;
  const staticRequirements: StaticRequirements = {
    constraints: Placement?.Constraints === undefined ? none : parseConstraints(Placement.Constraints),
    platforms: flatMapShared(platforms, ({ Architecture, OS }) => [
      { architecture: canonicalArchitecture(Architecture ?? ''), os: OS ?? '' },
    ]),
    volumeDrivers,
    hostNeeds,
    ...networkNeeds,
    logDriver: spec.LogDriver?.Name,
  };
  return {
    ...staticRequirements,
    nodeKey: nodeKeyOf(staticRequirements),
    nanoCpus: reserved.nanoCpus,
    memoryBytes: reserved.memoryBytes,
    generic: flatMapShared(reserved.generic, ({ DiscreteResourceSpec: discrete }) =>
      discrete === undefined ? [] : [{ kind: discrete.Kind ?? '', amount: Number(discrete.Value ?? 0) }],
    ),
    hasMounts,
    hostPorts,
    maxReplicas: maxReplicasPerNode(spec),
    spread: flatMapShared(Placement?.Preferences, ({ Spread }) => parseSpread(Spread?.SpreadDescriptor ?? '')),
  };
}

type StaticRequirements = NetworkRequirements &
  Pick<Requirements, 'constraints' | 'platforms' | 'volumeDrivers' | 'logDriver' | 'hostNeeds'>;

function nodeKeyOf(requirements: StaticRequirements): string {
  const { constraints, platforms, volumeDrivers, networkDrivers, logDriver, hostNeeds } = requirements;
  const { encryption, swarmNetworks, usesDataPath } = requirements;
  const specified = constraints.length + platforms.length + volumeDrivers.length + networkDrivers.length;
  const hasNetworkNeeds = encryption || swarmNetworks || usesDataPath;
  if (specified === 0 && logDriver === undefined && hostNeeds === undefined && !hasNetworkNeeds) return '';
  const networks = [networkDrivers, encryption, swarmNetworks, usesDataPath];
  return JSON.stringify([constraints, platforms, volumeDrivers, logDriver, networks, hostNeeds]);
}

/** Reports whether each task is assigned generic resources or GPUs of its own. */
export function reservesGeneric({ generic, hostNeeds }: Requirements): boolean {
  return generic.length > 0 || (hostNeeds !== undefined && hostNeeds.gpus.length > 0);
}

/** Returns requirements that also accept the nodes with these conditions. */
export function tolerating(requirements: Requirements, tolerated: readonly ConditionType[]): Requirements {
  if (tolerated.length === 0) return requirements;
  return { ...requirements, tolerated, nodeKey: `${requirements.nodeKey} ${tolerated.join(' ')}` };
}

type NetworkRequirements = Pick<Requirements, 'networkDrivers' | 'encryption' | 'swarmNetworks' | 'usesDataPath'>;

const noNetworks: NetworkRequirements = {
  networkDrivers: none,
  encryption: false,
  swarmNetworks: false,
  usesDataPath: false,
};

/** Returns the requirements of a template's networks. They can be cached until the cluster's encryption changes. */
export function networkRequirements(view: View, template: TaskTemplate): NetworkRequirements {
  const named = flatMapShared(template.Spec.Networks, ({ Target = '' }) => {
    const network = view.get('network', Target);
    return network === undefined ? none : [network];
  });
  const ingress = joinsIngress(template, template.ServiceLabels) ? [...view.find('network', 'role', INGRESS)] : none;
  if (named.length + ingress.length === 0) return noNetworks;
  const isOverlay = ({ Spec: { Driver = '' } }: Network) => Driver === '' || Driver === 'overlay';
  return {
    networkDrivers: flatMapShared(named, (network) => (isOverlay(network) ? none : [network.Spec.Driver ?? ''])),
    // A node without overlay networks can publish ports by itself, but no proxy can reach its tasks.
    swarmNetworks: named.length > 0 || hasHttpRoutes(template.ServiceLabels),
    usesDataPath: [...named, ...ingress].some(isOverlay),
    encryption: [...named, ...ingress].some(({ Spec }) => isEncrypted(Spec, view.cluster()?.Spec)),
  };
}

/** Maps the kernel's name of an architecture to Go's. */
export function canonicalArchitecture(name: string): string {
  if (name === 'x86_64') return 'amd64';
  return name === 'aarch64' ? 'arm64' : name;
}

function volumeDrivers({ Spec }: TaskTemplate): readonly string[] {
  return flatMapShared(Spec.ContainerSpec?.Mounts, ({ VolumeOptions }) => {
    // A plugin that runs on the host has no tag, and stack files for installed plugins often name one.
    const name = VolumeOptions?.DriverConfig?.Name?.replace(/:latest$/, '') ?? '';
    return name === '' || name === 'local' ? none : [name];
  });
}

/** Parses a spread descriptor. Unknown descriptors are ignored, as in Swarm, because preferences never block a task. */
function parseSpread(descriptor: string): ReadonlyArray<Requirements['spread'][number]> {
  for (const owner of ['node', 'engine'] as const) {
    const prefix = `${owner}.labels.`;
    if (descriptor.length > prefix.length && descriptor.toLowerCase().startsWith(prefix)) {
      return [{ owner, label: descriptor.slice(prefix.length) }];
    }
  }
  return [];
}
