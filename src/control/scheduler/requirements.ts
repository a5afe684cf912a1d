import {
  type Constraint,
  equalCanonical,
  isEncrypted,
  maxReplicasPerNode,
  type Network,
  parseConstraints,
  reservations,
  type TaskSpec,
  type TaskTemplate,
  usesIngress,
} from '../../model/index.ts';
import type { View } from '../../store/index.ts';

const none: readonly never[] = [];

/** What a task asks of its node. Numbers are plain so that the hot path does no conversions. */
export interface Asks {
  /** Equal where requests ask the same of a node as such, whatever its tasks hold. */
  readonly nodeKey: string;
  readonly nanoCpus: number;
  readonly memoryBytes: number;
  /** Discrete amounts by kind. */
  readonly generic: ReadonlyArray<{ readonly kind: string; readonly amount: number }>;
  readonly constraints: readonly Constraint[];
  readonly platforms: ReadonlyArray<{ readonly architecture: string; readonly os: string }>;
  readonly volumeDrivers: readonly string[];
  readonly logDriver: string | undefined;
  /** Drivers of its networks other than overlays, which every node has. */
  readonly networkDrivers: readonly string[];
  /** Whether any of its networks is encrypted. */
  readonly encryption: boolean;
  /** Whether it names a network of the swarm; published ports alone need none. */
  readonly swarmNetworks: boolean;
  /** `tcp/8080` of ports that the node itself publishes. */
  readonly hostPorts: readonly string[];
  /** Tasks of the service on one node; 0 is no limit. */
  readonly maxReplicas: number;
  /** Labels to spread over, outermost first. */
  readonly spread: ReadonlyArray<{ readonly owner: 'node' | 'engine'; readonly label: string }>;
}

/** What of a template says where its tasks may go, as it stands there. */
interface Wanted {
  readonly spec: Pick<TaskSpec, 'Placement' | 'Resources' | 'LogDriver'>;
  readonly volumeDrivers: readonly string[];
  readonly hostPorts: readonly string[];
  readonly ofNetworks: AsksOfNetworks;
}

/** Classes of templates that are remembered: a template of none of them is compared with each, 0.1 to 0.4 µs, before its own is made. */
const MAX_CLASSES = 8;

/**
 * What templates ask for, made and kept once for those that ask the same: thousands of services differ in what they run, and not in where.
 * Bench `scheduler`, `single, constraint`.
 */
export class AsksOfTemplates {
  /** The one used last comes first. */
  #classes: readonly { readonly wanted: Wanted; readonly asks: Asks }[] = none;

  of(template: TaskTemplate, ofNetworks = noNetworks): Asks {
    const wanted = wantedBy(template, ofNetworks);
    if (wanted === undefined) return ANY_NODE;
    const [last] = this.#classes;
    if (last !== undefined && isSame(last.wanted, wanted)) return last.asks;
    const known = this.#classes.find((one) => isSame(one.wanted, wanted)) ?? { wanted, asks: asksOf(wanted) };
    this.#classes = [known, ...this.#classes.filter((one) => one !== known).slice(0, MAX_CLASSES - 1)];
    return known.asks;
  }
}

/** Field by field: most have nothing in most of them. */
function isSame(a: Wanted, b: Wanted): boolean {
  return (
    equalCanonical(a.spec.Placement, b.spec.Placement) &&
    equalCanonical(a.spec.Resources?.Reservations, b.spec.Resources?.Reservations) &&
    a.spec.LogDriver?.Name === b.spec.LogDriver?.Name &&
    equalCanonical(a.volumeDrivers, b.volumeDrivers) &&
    equalCanonical(a.hostPorts, b.hostPorts) &&
    equalCanonical(a.ofNetworks, b.ofNetworks)
  );
}

/** What most templates ask: any node will do. */
export const ANY_NODE: Asks = {
  nodeKey: '',
  nanoCpus: 0,
  memoryBytes: 0,
  generic: none,
  constraints: none,
  platforms: none,
  volumeDrivers: none,
  logDriver: undefined,
  networkDrivers: none,
  encryption: false,
  swarmNetworks: false,
  hostPorts: none,
  maxReplicas: 0,
  spread: none,
};

/** Most specs have none of most things; they share one empty list. */
function each<T, R>(things: readonly T[] | undefined, to: (thing: T) => readonly R[]): readonly R[] {
  return things === undefined || things.length === 0 ? none : things.flatMap(to);
}

function wantedBy(template: TaskTemplate, ofNetworks: AsksOfNetworks): Wanted | undefined {
  const { Spec, EndpointSpec } = template;
  const { Resources, Placement, LogDriver, ContainerSpec } = Spec;
  const asked = Resources ?? Placement ?? LogDriver ?? ContainerSpec?.Mounts ?? EndpointSpec?.Ports;
  if (asked === undefined && ofNetworks === noNetworks) return undefined;
  return {
    spec: Spec,
    volumeDrivers: volumeDrivers(template),
    hostPorts: each(EndpointSpec?.Ports, ({ Protocol, PublishMode, PublishedPort = 0 }) =>
      PublishMode === 'host' && PublishedPort > 0 ? [`${Protocol ?? 'tcp'}/${PublishedPort}`] : none,
    ),
    ofNetworks,
  };
}

function asksOf({ spec, volumeDrivers, hostPorts, ofNetworks }: Wanted): Asks {
  const { Placement } = spec;
  const reserved = reservations(spec);
  const ofNode: AsksOfNode = {
    constraints: Placement?.Constraints === undefined ? none : parseConstraints(Placement.Constraints),
    platforms: each(Placement?.Platforms, ({ Architecture, OS }) => [
      { architecture: canonicalArchitecture(Architecture ?? ''), os: OS ?? '' },
    ]),
    volumeDrivers,
    ...ofNetworks,
    logDriver: spec.LogDriver?.Name,
  };
  return {
    ...ofNode,
    nodeKey: nodeKeyOf(ofNode),
    nanoCpus: reserved.nanoCpus,
    memoryBytes: reserved.memoryBytes,
    generic: each(reserved.generic, ({ DiscreteResourceSpec: discrete }) =>
      discrete === undefined ? [] : [{ kind: discrete.Kind ?? '', amount: Number(discrete.Value ?? 0) }],
    ),
    hostPorts,
    maxReplicas: maxReplicasPerNode(spec),
    spread: each(Placement?.Preferences, ({ Spread }) => spreadOf(Spread?.SpreadDescriptor ?? '')),
  };
}

type AsksOfNode = AsksOfNetworks & Pick<Asks, 'constraints' | 'platforms' | 'volumeDrivers' | 'logDriver'>;

function nodeKeyOf(asks: AsksOfNode): string {
  const { constraints, platforms, volumeDrivers, networkDrivers, logDriver, encryption, swarmNetworks } = asks;
  const asked = constraints.length + platforms.length + volumeDrivers.length + networkDrivers.length;
  if (asked === 0 && logDriver === undefined && !encryption && !swarmNetworks) return '';
  return JSON.stringify([constraints, platforms, volumeDrivers, networkDrivers, logDriver, encryption, swarmNetworks]);
}

type AsksOfNetworks = Pick<Asks, 'networkDrivers' | 'encryption' | 'swarmNetworks'>;

const noNetworks: AsksOfNetworks = { networkDrivers: none, encryption: false, swarmNetworks: false };

/** A network keeps its driver and options for life. */
export function asksOfNetworks(view: View, template: TaskTemplate): AsksOfNetworks {
  const named = each(template.Spec.Networks, ({ Target = '' }) => {
    const network = view.get('network', Target);
    return network === undefined ? none : [network];
  });
  const ingress = usesIngress(template) ? [...view.list('network')].filter(({ Spec }) => Spec.Ingress === true) : none;
  if (named.length + ingress.length === 0) return noNetworks;
  const isOverlay = ({ Spec: { Driver = '' } }: Network) => Driver === '' || Driver === 'overlay';
  return {
    networkDrivers: each(named, (network) => (isOverlay(network) ? none : [network.Spec.Driver ?? ''])),
    swarmNetworks: named.length > 0,
    encryption: [...named, ...ingress].some(({ Spec }) => isEncrypted(Spec)),
  };
}

/** Go's and the kernel's name of an architecture are the same one. */
export function canonicalArchitecture(name: string): string {
  if (name === 'x86_64') return 'amd64';
  return name === 'aarch64' ? 'arm64' : name;
}

function volumeDrivers({ Spec }: TaskTemplate): readonly string[] {
  return each(Spec.ContainerSpec?.Mounts, ({ VolumeOptions }) => {
    const name = VolumeOptions?.DriverConfig?.Name ?? '';
    return name === '' || name === 'local' ? none : [name];
  });
}

/** Unknown descriptors are ignored, as Swarm does: preferences never keep a task from running. */
function spreadOf(descriptor: string): ReadonlyArray<Asks['spread'][number]> {
  for (const owner of ['node', 'engine'] as const) {
    const prefix = `${owner}.labels.`;
    if (descriptor.length > prefix.length && descriptor.toLowerCase().startsWith(prefix)) {
      return [{ owner, label: descriptor.slice(prefix.length) }];
    }
  }
  return [];
}
