/** Turns the services of a stack into those of a clone, which reach nothing and share nothing with the originals. */
import { assert } from '../../../base/index.ts';
import {
  type ClonePayload,
  type CloneService,
  COMPOSE_PROJECT_LABEL,
  CONTAINER_NAME_LABEL,
  type ContainerSpec,
  desiredReplicas,
  enabledLabels,
  hasDependentReplicas,
  hasEncryptedOption,
  isIgnoredMount,
  isJob,
  isLabelAllowedInPreviews,
  type Mount,
  msToNanos,
  type NetworkSpec,
  nameInCopy,
  type PayloadKind,
  PROJECT_DIRECTORIES_LABEL,
  payloadOf,
  privateFilePrefix,
  projectDirectories,
  type RevisionContent,
  type RevisionService,
  rebuildsVolumes,
  type ServiceSpec,
  STACK_LABEL,
  taskNetworks,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { isTimeZoneMount } from '../../services/writes/index.ts';
import { cloneImpossible } from './errors.ts';

const MAX_SERVICE_NAME_LENGTH = 63;
/** A service that is not itself under test only has to start, so nothing waits for its usual monitor period. */
const SHORT_MONITOR_MS = 500;

/** Previews may have these labels. They attract traffic, start work, or refer to other services and to nodes. */
const DROPPED_LABELS =
  /^ruche\.(api|cron|http|network|placement|run|unreachable)\.|^ruche\.(project\.untracked|volume\.affinity)$/;

/** The container options through which a task reaches its host, with the values that do so. */
const HOST_OPTIONS: ReadonlyArray<readonly [label: string, value: RegExp, what: string]> = [
  ['ruche.container.privileged', /^true$/, 'is privileged'],
  ['ruche.container.devices', /./, 'uses devices of its host'],
  ['ruche.container.device-cgroup-rules', /./, 'uses devices of its host'],
  ['ruche.container.gpus', /./, 'uses a GPU'],
  ['ruche.container.pid', /^host$/, 'shares the processes of its host'],
  ['ruche.container.ipc', /^host$/, 'shares the memory of its host'],
];

const SLOT_TEMPLATE = /\{\{\s*\.Task\.Slot\s*\}\}/g;

/** A release of a stack, and a view that has its networks, secrets and configs. That view may be a staged one. */
export interface Release {
  readonly view: View;
  readonly content: RevisionContent;
}

export interface VolumeUse {
  readonly name: string;
  readonly isWritable: boolean;
}

/** Returns the volumes that the replicas of a service in a clone would find data in. It works on originals and on copies. */
export function dataVolumesOf(spec: ServiceSpec, candidates: readonly Mount[] = namedVolumeMounts(spec)): VolumeUse[] {
  const contents = projectDirectories(spec.TaskTemplate).filter(({ Kind }) => Kind === 'content');
  const slots = Array.from({ length: replicasInClone(spec) }, (_, index) => String(index + 1));
  const mounts = candidates.filter(({ Source }) => !contents.some(({ Volume }) => Volume === Source));
  return mounts.flatMap(({ Source = '', ReadOnly }) => {
    const names = new Set(slots.map((slot) => Source.replaceAll(SLOT_TEMPLATE, slot)));
    return Array.from(names, (name) => ({ name, isWritable: !ReadOnly }));
  });
}

function namedVolumeMounts(spec: ServiceSpec): Mount[] {
  const mounts = spec.TaskTemplate?.ContainerSpec?.Mounts ?? [];
  return mounts.filter(
    (mount) => mount.Type === 'volume' && mount.Source && !isInMemory(mount) && !isIgnoredMount(spec, mount),
  );
}

const isInMemory = ({ VolumeOptions }: Mount) => VolumeOptions?.DriverConfig?.Options?.type === 'tmpfs';

/** Replicas that wait for each other all run, unless they would then write to one volume. */
function replicasInClone(spec: ServiceSpec): number {
  if (!hasDependentReplicas(spec)) return 1;
  const hasOwnVolumes = namedVolumeMounts(spec).every(({ Source = '', ReadOnly }) => ReadOnly || Source.includes('{{'));
  return rebuildsVolumes(spec) || hasOwnVolumes ? Math.max(1, desiredReplicas(spec)) : 1;
}

/** Seals the services of one clone, and collects the networks, secrets and configs that they need. */
export class Sealer {
  readonly #store: View;
  readonly #clone: string;
  readonly #stack: string;
  /** By the name of the original, which stays the same if a release creates the network again. */
  readonly #networks = new Map<string, NetworkSpec>();
  readonly #payloads = new Map<string, ClonePayload>();

  constructor(store: View, clone: string, stack: string) {
    this.#store = store;
    this.#clone = clone;
    this.#stack = stack;
  }

  get objects() {
    return { Networks: [...this.#networks.values()], Payloads: [...this.#payloads.values()] };
  }

  /**
   * @param isUnderTest Whether the service must keep running for its whole monitor period.
   * @throws {RucheError} `clone-impossible` if the service needs its host.
   */
  seal(release: Release, service: RevisionService, isUnderTest: boolean): CloneService {
    const { Spec, DependsOn } = service;
    const { Name: Origin = '', TaskTemplate: task = {} } = Spec;
    const obstacle = findObstacle(Spec) ?? this.#findNameObstacle(Origin);
    if (obstacle !== undefined) throw cloneImpossible(`${Origin} cannot run in a clone, because it ${obstacle}`);

    const { Limits } = task.Resources ?? {};
    const { Constraints = [], Platforms } = task.Placement ?? {};
    const mayShareVolume =
      rebuildsVolumes(Spec) && namedVolumeMounts(Spec).some(({ Source }) => !Source?.includes('{{'));
    const Monitor = isUnderTest ? Spec.UpdateConfig?.Monitor : msToNanos(SHORT_MONITOR_MS);
    const sealed: ServiceSpec = {
      Name: this.#rename(Origin),
      Labels: this.#labels(Spec.Labels),
      Mode: modeOf(Spec),
      EndpointSpec: { Mode: Spec.EndpointSpec?.Mode ?? 'vip' },
      UpdateConfig: { Parallelism: 1, FailureAction: 'pause', Order: 'stop-first', ...(Monitor && { Monitor }) },
      TaskTemplate: {
        ContainerSpec: this.#container(release, Spec),
        Resources: { ...(Limits && { Limits }) },
        ...(task.RestartPolicy && { RestartPolicy: task.RestartPolicy }),
        Placement: { Constraints, ...(Platforms && { Platforms }), ...(mayShareVolume && { MaxReplicas: 1 }) },
        Networks: this.#attachments(release, Spec),
        // The daemon itself sends a log to its collector, and a node may have one by default.
        LogDriver: { Name: 'json-file' },
      },
    };
    const dependencies = DependsOn.map((dependency) => ({ ...dependency, Service: this.#rename(dependency.Service) }));
    return { ...service, Spec: sealed, DependsOn: dependencies, Origin };
  }

  #rename(name: string): string {
    return nameInCopy(this.#clone, this.#stack, name);
  }

  #findNameObstacle(name: string): string | undefined {
    const excess = this.#rename(name).length - MAX_SERVICE_NAME_LENGTH;
    return excess > 0 ? `would need a name that is shorter by ${excess} characters` : undefined;
  }

  #labels(labels: Readonly<Record<string, string>> = {}): Record<string, string> {
    const isKept = (label: string) =>
      isLabelAllowedInPreviews(label) &&
      !DROPPED_LABELS.test(label) &&
      ![CONTAINER_NAME_LABEL, COMPOSE_PROJECT_LABEL].includes(label);
    const kept = Object.entries(labels).filter(([label]) => isKept(label));
    return { ...Object.fromEntries(kept), [STACK_LABEL]: this.#clone };
  }

  #container(release: Release, spec: ServiceSpec): ContainerSpec {
    const { DNSConfig: _servers, ...container } = spec.TaskTemplate?.ContainerSpec ?? {};
    const { Mounts = [], Secrets = [], Configs = [], EnabledLabels = [] } = container;
    const Labels = this.#labels(container.Labels);
    const directories = projectDirectories(spec.TaskTemplate);
    if (directories.length > 0) {
      const renamed = directories.map((directory) => ({ ...directory, Volume: this.#rename(directory.Volume) }));
      Labels[PROJECT_DIRECTORIES_LABEL] = JSON.stringify(renamed);
    }
    // The path of a private file names the volume that it is copied into.
    const pathOf = (path: string) => {
      const volume = directories.find(({ Volume }) => path.startsWith(privateFilePrefix(Volume)))?.Volume;
      if (volume === undefined) return path;
      return privateFilePrefix(this.#rename(volume)) + path.slice(privateFilePrefix(volume).length);
    };
    return {
      ...container,
      Labels,
      EnabledLabels: EnabledLabels.filter((label) => label in Labels),
      Mounts: Mounts.flatMap((mount) => (needsHost(mount) ? [] : this.#mount(mount))),
      Secrets: Secrets.map(({ File, SecretID = '' }) => ({
        ...(File && { File: { ...File, Name: pathOf(File.Name ?? '') } }),
        SecretName: this.#payload(release, 'secret', SecretID),
      })),
      Configs: Configs.map(({ File, ConfigID = '' }) => ({
        ...(File && { File: { ...File, Name: pathOf(File.Name ?? '') } }),
        ConfigName: this.#payload(release, 'config', ConfigID),
      })),
    };
  }

  #mount(mount: Mount): Mount {
    if (mount.Type !== 'volume') return mount;
    const { DriverConfig: _driver, ...options } = mount.VolumeOptions ?? {};
    const VolumeOptions = { ...options, Labels: { [STACK_LABEL]: this.#clone } };
    return { ...mount, ...(mount.Source && { Source: this.#rename(mount.Source) }), VolumeOptions };
  }

  /** A clone has its own copies, so that it never keeps the stack from rotating or removing a secret. */
  #payload({ view }: Release, Kind: PayloadKind, OriginID: string): string {
    const origin = view.get(Kind, OriginID);
    if (origin === undefined) throw cloneImpossible(`a ${Kind} of that revision has been removed`);
    const Name = this.#payloads.get(OriginID)?.Spec.Name ?? `${this.#clone}_${this.#payloads.size + 1}`;
    const { Templating } = origin.Spec;
    const isStored = this.#store.get(Kind, OriginID) !== undefined;
    const Spec = {
      Name,
      Labels: { [STACK_LABEL]: this.#clone },
      ...(Templating && { Templating }),
      ...(!isStored && { Data: payloadOf(origin).Data }),
    };
    this.#payloads.set(OriginID, { Kind, OriginID, Spec });
    return Name;
  }

  /** A task without a network would get its node's bridge, so it gets a sealed network too. */
  #attachments({ view, content }: Release, spec: ServiceSpec) {
    const attachments = taskNetworks(spec).length > 0 ? taskNetworks(spec) : [{}];
    return attachments.map(({ Target = '', Aliases = [] }: { Target?: string; Aliases?: readonly string[] }) => {
      const recorded = content.Networks.find(({ ID }) => ID === Target);
      const origin = view.get('network', Target)?.Spec ?? recorded?.Spec ?? { Name: recorded?.Name ?? Target };
      assert(spec.Name !== undefined, 'a stored service has a name');
      // The services of a stack can also call each other by their full names.
      return { Target: this.#network(origin), Aliases: [...new Set([...Aliases, spec.Name])] };
    });
  }

  #network(origin: NetworkSpec): string {
    const Name = this.#networks.get(origin.Name ?? '')?.Name ?? `${this.#clone}_net${this.#networks.size + 1}`;
    const Options = hasEncryptedOption(origin) ? { encrypted: '' } : {};
    // An internal network has no route to its host or beyond, and the node forwards none of its DNS queries.
    const spec = { Name, Labels: { [STACK_LABEL]: this.#clone }, Driver: 'overlay', Internal: true, Options };
    this.#networks.set(origin.Name ?? '', spec);
    return Name;
  }
}

function modeOf(spec: ServiceSpec): NonNullable<ServiceSpec['Mode']> {
  if (!isJob(spec)) return { Replicated: { Replicas: replicasInClone(spec) } };
  return { ReplicatedJob: spec.Mode?.ReplicatedJob ?? { MaxConcurrent: 1, TotalCompletions: 1 } };
}

/** Reports whether a mount is a path of the host, or storage elsewhere. */
function needsHost(mount: Mount): boolean {
  if (mount.Type === 'tmpfs' || isTimeZoneMount(mount)) return false;
  if (mount.Type !== 'volume') return true;
  const { Name: driver, Options = {} } = mount.VolumeOptions?.DriverConfig ?? {};
  return (driver || 'local') !== 'local' || (Object.keys(Options).length > 0 && !isInMemory(mount));
}

/** Returns why a service cannot be sealed, as a clause whose subject is the service. */
function findObstacle(spec: ServiceSpec): string | undefined {
  const { ContainerSpec: container = {}, Resources } = spec.TaskTemplate ?? {};
  const outside = container.Mounts?.find((mount) => needsHost(mount) && !isIgnoredMount(spec, mount));
  if (outside !== undefined) {
    const what = outside.Type === 'volume' ? 'a volume with a driver or driver options' : 'a path of its host';
    return `mounts ${outside.Source}, which is ${what}; if it works without that, list ${outside.Target} in its label ruche.volume.ignore`;
  }
  const templated = namedVolumeMounts(spec).find(({ Source }) => Source?.replaceAll(SLOT_TEMPLATE, '').includes('{{'));
  if (templated !== undefined) return `has a volume at ${templated.Target} whose name depends on more than its slot`;
  if (taskNetworks(spec).some(({ Target }) => Target === 'host')) return 'uses the network of its host';
  if (Resources?.Reservations?.GenericResources?.length) return 'uses devices of its host';
  const options = enabledLabels(container) ?? {};
  return HOST_OPTIONS.find(([label, value]) => value.test(options[label] ?? ''))?.[2];
}
