/**
 * Compose passes anonymous volumes and the volumes of images on to the next container. A deployment gets the same
 * effect by giving them names, after which they are volumes like any other.
 */

import {
  advise,
  anonymousPaths,
  checkDataLabels,
  type DatabaseName,
  databaseMountOf,
  describeLostPaths,
  describeVolumes,
  hasSeveralReplicas,
  IMPLICIT_VOLUME_LABEL,
  isAnonymous,
  isJob,
  isWithinPath,
  losesAnonymousData,
  type Mount,
  type NodeId,
  type Service,
  type ServiceSpec,
  STACK_LABEL,
  scratchReason,
  type VolumeOrigin,
  type VolumeReference,
} from '../../../../../model/index.ts';
import type { View } from '../../../../../store/index.ts';
import { controlError } from '../../../../errors.ts';
import { newestOf } from '../../../../replicas/tasks/index.ts';
import type { Fact } from '../../../../runtime/fact.ts';
import { type Finding, finding, refusal, warning } from '../../../../runtime/write-context.ts';
import {
  effectiveSpec,
  hasRun,
  implicitMounts,
  mountsOf,
  targetOf,
  volumeOriginOf,
  withImplicitMounts,
} from '../../../../volumes/records/index.ts';
import { about } from '../../revisions/errors.ts';
import { nameOfSpec, servicesOfStack } from '../../revisions/lookup.ts';
import { type AcceptedRequest, keepsService } from '../request/accept-request.ts';
import { keepWrittenFiles } from './written-files.ts';

const MAX_PATH_CHARACTERS_IN_NAME = 100;
/** The official images of databases declare these volumes, which their clients, such as `psql`, do not use. */
const SERVER_VOLUMES = ['/var/lib/postgresql', '/var/lib/postgresql/data', '/var/lib/mysql'];

/** What a manager has read from the image of a service. The paths are normalized. */
export interface ImagePaths {
  readonly volumes: readonly string[];
  /** The paths of volumes, named or not, at which an image that the project builds has other files than the running one. */
  readonly withChangedFiles: Fact<readonly string[]>;
  /** The database whose server the service starts. */
  readonly database?: DatabaseName | undefined;
  readonly databaseVersion?: string | undefined;
  readonly hasHealthCheck?: true | undefined;
  /** Where that database keeps its data. */
  readonly dataDirectory?: string | undefined;
  /** The name of that database, or of another database or cache whose server the service starts. */
  readonly dataStore?: string | undefined;
  readonly filesDataByHostname?: true | undefined;
}

/** A task that may have data in an anonymous volume, which now gets a name. */
export interface AnonymousData {
  readonly nodeId: NodeId;
  readonly containerId: string;
  readonly path: string;
  readonly volume: VolumeReference;
}

export interface ImplicitVolumes {
  readonly services: AcceptedRequest['services'];
  readonly anonymous: readonly AnonymousData[];
  readonly findings: readonly Finding[];
}

/**
 * Adds a named mount for each anonymous volume and each single file that counts as data.
 *
 * @param images By service name. A service whose image could not be read has no entry, and keeps the volumes that it
 *   has.
 */
export function nameImplicitVolumes(
  view: View,
  request: AcceptedRequest,
  images: ReadonlyMap<string, ImagePaths>,
): ImplicitVolumes {
  const namer = new Namer(view, request, images);
  const named = request.services.map((service) => ({ ...service, Spec: namer.complete(service.Spec) }));
  const { services, findings: aboutFiles } = keepWrittenFiles(view, { ...request, services: named }, images);
  for (const { Spec } of services) about(`service ${Spec.Name}`, () => checkDataLabels(Spec));
  const { anonymous, findings } = namer;
  return { services, anonymous, findings: [...findings, ...aboutFiles] };
}

interface KnownVolume extends VolumeOrigin {
  readonly Name: string;
}

class Namer {
  readonly anonymous: AnonymousData[] = [];
  readonly findings: Finding[] = [];
  readonly #view: View;
  readonly #stack: string;
  readonly #images: ReadonlyMap<string, ImagePaths>;
  readonly #specs: ReadonlyMap<string, ServiceSpec>;
  readonly #live: ReadonlyMap<string, Service>;
  /** The volumes that this or earlier deployments have named for the stack. Those of live services come first. */
  readonly #known: readonly KnownVolume[];
  readonly #takenNames: Set<string | undefined>;

  constructor(view: View, request: AcceptedRequest, images: ReadonlyMap<string, ImagePaths>) {
    const { stack, services } = request;
    this.#view = view;
    this.#stack = stack;
    this.#images = images;
    this.#live = servicesOfStack(view, stack);
    // A service that the deployment keeps still needs its volumes.
    const kept = [...this.#live.values()].filter(({ Spec }) => keepsService(request, nameOfSpec(Spec)));
    const remaining = [...kept, ...services];
    this.#specs = new Map(remaining.map(({ Spec }) => [nameOfSpec(Spec), Spec]));
    const mounted = [...this.#live.values()].flatMap(({ Spec }) =>
      implicitMounts(Spec).map(({ Source: Name = '', Target = '' }) => ({ Name, ...volumeOriginOf(Spec, Target) })),
    );
    const recorded = [...view.find('volumeRecord', 'stack', stack)].flatMap(({ Name, Origin }) =>
      Origin === undefined || mounted.some((volume) => volume.Name === Name) ? [] : { Name, ...Origin },
    );
    const declared = new Set(services.flatMap(({ Spec }) => mountsOf(Spec).map(({ Source }) => Source)));
    // A volume is no longer implicit once the Compose file declares it by name.
    this.#known = [...mounted, ...recorded].filter(({ Name }) => !declared.has(Name));
    this.#takenNames = new Set([...declared, ...this.#known.map(({ Name }) => Name)]);
  }

  complete(spec: ServiceSpec): ServiceSpec {
    const name = nameOfSpec(spec);
    const ownPaths = this.#known.filter(({ Service }) => Service === name).map(({ Path }) => Path);
    const paths = anonymousPaths(spec, this.#images.get(name)?.volumes ?? ownPaths);
    const mounts = paths.flatMap((path) => {
      const Source = this.#findVolume(spec, path) ?? this.#createVolume(spec, path);
      return Source === undefined ? [] : this.#mount(spec, Source, path);
    });
    const unnamed = paths.filter((path) => !mounts.some(({ Target }) => Target === path));
    this.#refuseLostData(spec, unnamed);
    this.#checkCoveredPaths(spec);
    return withImplicitMounts(spec, mounts);
  }

  /** Compose keeps the anonymous volumes of each replica, so a file must say that its replicas may lose theirs. */
  #refuseLostData(spec: ServiceSpec, unnamed: readonly string[]): void {
    const name = nameOfSpec(spec);
    // The data directory of a database has a refusal of its own.
    const { dataDirectory = '' } = this.#images.get(name) ?? {};
    // A job that was deployed without this refusal keeps its choice.
    const live = this.#live.get(name)?.Spec ?? {};
    const isChosen = (path: string) => isJob(live) && losesAnonymousData(live, path);
    const lost = describeLostPaths(
      spec,
      unnamed.filter((path) => !isWithinPath(dataDirectory, path) && !this.#isClient(spec, path) && !isChosen(path)),
    );
    if (lost !== undefined) this.findings.push(refusal('data-at-risk', name, lost.reason, lost.line));
  }

  /**
   * Checks the paths at which the Compose file now mounts something in place of an anonymous volume. That volume would
   * be deleted with its container.
   */
  #checkCoveredPaths(spec: ServiceSpec): void {
    const name = nameOfSpec(spec);
    const live = this.#live.get(name)?.Spec;
    if (live === undefined) return;
    const database = databaseMountOf(live);
    for (const path of anonymousPaths(live, this.#images.get(name)?.volumes ?? [])) {
      const isCovered = mountsOf(spec).some((mount) => targetOf(mount) === path && !isAnonymous(mount));
      // The image of PostgreSQL 18 declares the parent of the directory that earlier versions have mounted.
      const isAboveDatabase =
        database !== undefined && !isAnonymous(database) && isWithinPath(targetOf(database), path);
      if (isCovered && !isAboveDatabase && !isJob(live) && scratchReason(live, path) === undefined)
        this.#report(
          'question',
          `${name}: the new mount at ${path} replaces an anonymous volume, and its data is not copied; to take it along, first deploy once without that mount`,
        );
    }
  }

  /**
   * Returns the volume that a service has had at a path, even if the service had another name then. It throws if it is
   * unclear which volume that is.
   */
  #findVolume(spec: ServiceSpec, path: string): string | undefined {
    const name = nameOfSpec(spec);
    const own = this.#volumeOf(name, path);
    if (own !== undefined || this.#live.has(name) || isJob(spec)) return own;

    const unused = this.#known.filter(({ Service, Path }) => Path === path && !this.#specs.has(Service));
    const inherited = unused.find((volume) => this.#heirOf(volume, unused) === name);
    const doubtful = unused.filter((volume) => this.#heirOf(volume, unused) === undefined).map(({ Name }) => Name);
    if (inherited !== undefined || doubtful.length === 0) return inherited?.Name;
    // This is an error instead of a question, because a script with `--yes` confirms every question.
    const reason = `${name}: ${path} would start empty, although a removed service has left data for that path in ${describeVolumes([...new Set(doubtful)])}; to use it, mount a volume with "name: ${doubtful[0]}" there, or to start empty, mount a new named volume`;
    throw controlError('stack-conflict', { reason });
  }

  #volumeOf(service: string, path: string): string | undefined {
    return this.#known.find(({ Service, Path }) => Service === service && Path === path)?.Name;
  }

  /**
   * Detects a renamed service. Returns the new service that inherits an unused volume, if they are the only service and
   * the only volume with that path and image repository.
   */
  #heirOf({ Name, Path, Repository }: KnownVolume, unused: readonly KnownVolume[]): string | undefined {
    if (unused.some((other) => other.Repository === Repository && other.Name !== Name)) return undefined;
    const successors = [...this.#specs].filter(
      ([name, spec]) =>
        !this.#live.has(name) &&
        this.#volumeOf(name, Path) === undefined &&
        !isJob(spec) &&
        anonymousPaths(spec, this.#images.get(name)?.volumes ?? [Path]).includes(Path) &&
        volumeOriginOf(spec, Path).Repository === Repository,
    );
    return successors.length === 1 ? successors[0]?.[0] : undefined;
  }

  /** Returns the name of a new volume, or `undefined` if the path is scratch space. */
  #createVolume(spec: ServiceSpec, path: string): string | undefined {
    const name = nameOfSpec(spec);
    const live = this.#live.get(name);
    const advice = `to keep what is written there, mount a named volume, as in "data:${path}"`;
    const reason = scratchReason(spec, path);
    const isClient = this.#isClient(spec, path);
    if (isClient && reason === undefined) return undefined;
    if (reason !== undefined) {
      if (losesAnonymousData(spec, path)) return undefined;
      // Check whether the running service has data in an anonymous volume here. Without a name, that data would be
      // deleted with its container.
      const hasData = live !== undefined && this.#hasAnonymousData(live.Spec, path);
      if (isClient && !hasData) return undefined;
      this.#report(
        hasData ? 'question' : 'warning',
        `${name}: ${path} is scratch space that each new task gets afresh, because ${reason}; ${advice}`,
      );
      return undefined;
    }

    const base = `${name}.${path.slice(1, MAX_PATH_CHARACTERS_IN_NAME).replaceAll(/[^\w.-]/g, '-')}`;
    let Name = base;
    for (let number = 2; this.#takenNames.has(Name); number++) Name = `${base}.${number}`;
    this.#takenNames.add(Name);
    if (live === undefined) this.#checkRename(spec, path);
    else this.#noteAnonymousData(live, path, { Name, Labels: this.#labels() });
    return Name;
  }

  /** Reports whether a job only has the image of a database, and so never writes to the volume of that image. */
  #isClient(spec: ServiceSpec, path: string): boolean {
    return isJob(spec) && SERVER_VOLUMES.includes(path) && this.#images.get(nameOfSpec(spec))?.database === undefined;
  }

  #noteAnonymousData(live: Service, path: string, volume: VolumeReference): void {
    const task = newestOf([...this.#view.tasksOfService(live.ID)].filter(hasRun));
    const containerId = task?.Status.ContainerStatus?.ContainerID;
    if (task?.NodeID === undefined || !containerId || isJob(live.Spec) || hasSeveralReplicas(live.Spec)) return;
    const hadAnonymousVolume = anonymousPaths(effectiveSpec(this.#view, task), [path]).includes(path);
    if (hadAnonymousVolume && this.#view.get('node', task.NodeID) !== undefined)
      this.anonymous.push({ nodeId: task.NodeID, containerId, path, volume });
  }

  /**
   * Refuses to rename a service that still has data in an anonymous volume. That volume is deleted with the old
   * service's container, so it must first get a name in a deployment without the rename.
   */
  #checkRename(spec: ServiceSpec, path: string): void {
    const { Repository } = volumeOriginOf(spec, path);
    for (const [other, { Spec }] of this.#live) {
      const isPredecessor = !this.#specs.has(other) && volumeOriginOf(Spec, path).Repository === Repository;
      if (!isPredecessor || !this.#hasAnonymousData(Spec, path)) continue;
      const reason = advise`${other} has its data in an anonymous volume at ${path}, which ${spec.Name} would not get; deploy once without the rename, or discard the data with "${{ Kind: 'remove-service', Service: other }}"`;
      throw controlError('stack-conflict', { reason });
    }
  }

  #hasAnonymousData(spec: ServiceSpec, path: string): boolean {
    return !isJob(spec) && scratchReason(spec, path) === undefined && anonymousPaths(spec, [path]).includes(path);
  }

  #mount(spec: ServiceSpec, Source: string, Target: string): Mount {
    const { VolumeOptions } = mountsOf(spec).find((mount) => targetOf(mount) === Target) ?? {};
    const Labels = { ...VolumeOptions?.Labels, ...this.#labels() };
    return { Type: 'volume', Source, Target, VolumeOptions: { ...VolumeOptions, Labels } };
  }

  #report(kind: 'warning' | 'question', message: string): void {
    if (kind === 'question') this.findings.push(finding('question', 'data-at-risk', this.#stack, message));
    else this.findings.push(warning('volume', this.#stack, message));
  }

  #labels(): Record<string, string> {
    return { [STACK_LABEL]: this.#stack, [IMPLICIT_VOLUME_LABEL]: 'true' };
  }
}
