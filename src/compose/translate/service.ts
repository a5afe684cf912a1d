import { compareText } from '../../base/index.ts';
import {
  cleanPath,
  dataMounts,
  type EndpointSpec,
  isExclusive,
  isIgnoredMount,
  MOUNTED_FILES_LABEL,
  PRIVATE_FILES_LABEL,
  parentStackOf,
  recordedMounts,
  requestsBudget,
  type ServiceSpec,
  type TaskSpec,
} from '../../model/index.ts';
import { baseName } from '../files.ts';
import type { ComposeBuild, ComposeService } from '../load/schema.ts';
import { compact, own, unlessEmpty } from '../records.ts';
import { translateContainer } from './container.ts';
import { ContainerOptions } from './container-options.ts';
import type { Place } from './context.ts';
import { discoveryLabels, exposedPortsLabel } from './discovery.ts';
import { reportUntranslatedKeys } from './keys.ts';
import { type PlacedMount, translateMounts } from './mounts.ts';
import { serviceNameOf } from './names.ts';
import { type LinkAliases, stackNetworkOf, translateAttachments } from './networks.ts';
import { type Payloads, type PayloadUse, payloadReferences } from './payloads.ts';
import {
  translateMode,
  translatePlacement,
  translateResources,
  translateRestart,
  translateRollouts,
  warnAboutFinalHealthCheck,
  writtenOrders,
} from './policies.ts';
import { ipv6Label, translatePorts } from './ports.ts';
import type { RelativeMounts } from './relative-mounts.ts';
import type { StackBuild, StackDependency, StackService } from './stack.ts';
import { validateSpec } from './validate.ts';
import { variableFields } from './variable-fields.ts';

/** The label in which `docker stack deploy` records the image as the file names it. */
const IMAGE_LABEL = 'com.docker.stack.image';
const AFFINITY_LABEL = 'ruche.volume.affinity';
const DEVICE_LABELS = ['ruche.container.devices', 'ruche.container.gpus'];

const conditions = {
  service_started: 'started',
  service_healthy: 'healthy',
  service_completed_successfully: 'completed',
} as const;

/** What the translation of one service needs to know about the others. */
export interface Surroundings {
  readonly payloads: Payloads;
  readonly relativeMounts: RelativeMounts;
  readonly linkAliases: LinkAliases;
  /** The keys of the services that others wait for with `service_completed_successfully`. */
  readonly awaited: ReadonlySet<string>;
  /** Whether any service mounts the API socket. */
  readonly hasSocketUser: boolean;
}

export interface TranslatedService {
  readonly service: StackService;
  readonly mounts: readonly PlacedMount[];
}

export function translateService(
  key: string,
  service: ComposeService,
  { payloads, relativeMounts, linkAliases, awaited, hasSocketUser }: Surroundings,
  place: Place,
): TranslatedService {
  const { translation } = place;
  const { deploy, logging, build } = service;
  const stackName = translation.model.name;
  // Compose gives a built image the same name. A preview uses that of its stack, so that it can keep an unchanged image.
  const image = service.image ?? `${parentStackOf(stackName) ?? stackName}-${key}`.toLowerCase();
  reportUntranslatedKeys(service, place);

  const { mounts, files, singleFiles, absolutePaths } = translateMounts(service, relativeMounts, place);
  const Mounts = mounts.map(({ mount }) => mount);
  const Networks = translateAttachments(key, service, linkAliases, place);
  const options = new ContainerOptions(service.labels);
  const { ports, portsWithoutAddress } = translatePorts(service, options, place.key('ports'));
  const Mode = translateMode(service, awaited.has(key), place);
  const container = translateContainer(service, options, place);
  const TaskTemplate = compact<TaskSpec>({
    ContainerSpec: {
      Image: withDefaultTag(image),
      ...container,
      Labels: {
        // A deployment checks that a new task listens if the old one listened on an exposed port.
        ...(service.expose !== undefined && exposedPortsLabel(service)),
        ...(hasSocketUser && discoveryLabels(key, service, Networks, place)),
        ...privateFilesLabel(files),
        ...container.Labels,
      },
      ...(Mounts.length > 0 && { Mounts }),
      ...payloadReferences([...payloads.usedBy(service, place), ...files]),
    },
    Resources: translateResources(service, place),
    RestartPolicy: translateRestart(service, awaited.has(key), place),
    Placement: translatePlacement(service, place),
    Networks,
    LogDriver:
      logging && compact<NonNullable<TaskSpec['LogDriver']>>({ Name: logging.driver, Options: logging.options }),
  });
  const rolloutInputs = {
    isJob: Mode.ReplicatedJob !== undefined || Mode.GlobalJob !== undefined,
    mounts: Mounts.filter((mount) => !isIgnoredMount({ Labels: deploy?.labels ?? {} }, mount)),
    ports,
    usesHostNetwork: Networks.some(({ Target }) => Target === 'host'),
    isExclusive: isExclusive(deploy?.labels),
    hasBudget: requestsBudget({ Labels: deploy?.labels ?? {}, TaskTemplate }),
    // The file can also set these labels by itself, as it must for `docker stack deploy`.
    usesDevices: DEVICE_LABELS.some((label) => own(TaskTemplate.ContainerSpec?.Labels, label) !== undefined),
  };
  if (!rolloutInputs.isJob) warnAboutFinalHealthCheck(TaskTemplate, place);
  const Name = serviceNameOf(stackName, key);
  if (Name !== `${stackName}_${key}`)
    place.note(`The service is named ${Name}. Other services still reach it as ${key}.`);
  payloads.addRouteSecrets(deploy?.labels);
  const directories = new Map(mounts.flatMap(({ directory }) => (directory ? [[directory.volume, directory]] : [])));
  // Every node can get the content of a read-only directory.
  const stored = Mounts.filter(({ Source = '' }) => directories.get(Source)?.kind !== 'content');
  const spec: ServiceSpec = {
    Name,
    Labels: translation.labels({
      ...affinityLabel(service, { Mode, TaskTemplate: { ...TaskTemplate, ContainerSpec: { Mounts: stored } } }, place),
      ...ipv6Label(service, place.key('ports')),
      ...deploy?.labels,
      [IMAGE_LABEL]: image,
      ...(singleFiles.length > 0 && { [MOUNTED_FILES_LABEL]: JSON.stringify(singleFiles) }),
    }),
    TaskTemplate,
    Mode,
    ...translateRollouts(service, rolloutInputs, place),
    EndpointSpec: compact<EndpointSpec>({
      // Validation rejects an unknown mode.
      Mode: deploy?.endpoint_mode?.toLowerCase() as EndpointSpec['Mode'],
      Ports: unlessEmpty(ports),
    }),
  };
  validateSpec(spec, place);
  if (
    build !== undefined &&
    service.image === undefined &&
    !['build', 'never', undefined].includes(service.pull_policy)
  )
    place.key('pull_policy').warn('The image is built, not pulled, because the service has no key "image".');
  if (/^(refresh|daily|weekly|every_)/.test(service.pull_policy ?? ''))
    place.key('pull_policy').note('Every deployment checks the tag. To check it in between, set ruche.image.watch.');
  return {
    mounts,
    service: compact<StackService>({
      key,
      spec,
      dependsOn: translateDependencies(service, place.key('depends_on')),
      build: build && translateBuild(build, withDefaultTag(image), place.key('build')),
      directories: unlessEmpty([...directories.values()]),
      absolutePaths: unlessEmpty(absolutePaths),
      hasImageKey: build && service.image !== undefined,
      pullPolicy: service.pull_policy,
      writtenOrders: unlessEmpty(writtenOrders(service)),
      portsWithoutAddress: unlessEmpty(portsWithoutAddress),
      setsParallelism: service.deploy?.update_config?.parallelism === undefined ? undefined : true,
      variableFields: unlessEmpty(variableFields(service, spec, place)),
    }),
  };
}

function privateFilesLabel(files: readonly PayloadUse[]): Record<string, string> {
  const paths = files.filter(({ file }) => (file.Mode & 0o004) === 0).map(({ file }) => cleanPath(file.Name));
  return paths.length === 0 ? {} : { [PRIVATE_FILES_LABEL]: paths.sort().join('\n') };
}

/** Adds `latest` to an image that has neither a tag nor a digest, as the docker CLI does. */
function withDefaultTag(image: string): string {
  return baseName(image).includes(':') ? image : `${image}:latest`;
}

/** A database must never start on another node with an empty volume. */
function affinityLabel({ deploy }: ComposeService, spec: ServiceSpec, servicePlace: Place): Record<string, string> {
  const place = servicePlace.key('volumes');
  const required = { ...spec, Labels: { ...deploy?.labels, [AFFINITY_LABEL]: 'require' } };
  const written = dataMounts(required);
  if (written.length === 0 && !recordedMounts(required).some(({ Type }) => Type === 'volume')) return {};
  if (own(deploy?.labels, AFFINITY_LABEL) !== undefined) return {};
  place.note(`A task stays on the node that has its volumes (${AFFINITY_LABEL}=require).`);
  return { [AFFINITY_LABEL]: 'require' };
}

function translateDependencies(service: ComposeService, list: Place): StackDependency[] {
  const dependencies = Object.entries(service.depends_on ?? {}).sort(([a], [b]) => compareText(a, b));
  return dependencies.flatMap(([key, { condition, required, restart = false }]) => {
    const place = list.key(key);
    const other = own(list.translation.model.services, key);
    if (other === undefined) {
      place.note(`The service does not wait for ${key}, whose profile is not enabled.`);
      return [];
    }
    const hasNoCheck = other.healthcheck?.disable === true || other.healthcheck?.test?.[0] === 'NONE';
    const hasProbe = other.labels?.['ruche.probe.readiness'] !== undefined;
    if (condition === 'service_healthy' && hasNoCheck && !hasProbe)
      place.reject('invalid', `${key} can never be healthy, because its health check is disabled`);
    return [{ service: key, condition: conditions[condition], isRequired: required, restartsDependent: restart }];
  });
}

function translateBuild(build: ComposeBuild, image: string, place: Place): StackBuild {
  const { model, directory } = place.translation;
  const secrets = (build.secrets ?? []).flatMap((secret, index): StackBuild['secrets'] => {
    const { source, target: id = source, uid, gid, mode } = secret;
    if ((uid ?? gid ?? mode) !== undefined)
      place
        .key('secrets', index)
        .reject('unsupported', 'set the owner and the mode with RUN --mount in the Dockerfile');
    const { file, environment } = own(model.secrets, source) ?? {};
    place.spend('bytes', (file ?? environment ?? '').length);
    if (file !== undefined) return [{ id, file }];
    if (environment !== undefined) {
      const { written } = place.translation.root.key('secrets', source, 'environment');
      const value = written?.kind === 'scalar' ? written.variableValue : undefined;
      place.spend('bytes', value?.length ?? 0);
      return [{ id, variable: environment, ...(value !== undefined && { content: new TextEncoder().encode(value) }) }];
    }
    place.key('secrets', index).reject('unsupported', 'a build secret must come from a file or a variable');
    return [];
  });
  return {
    ...build,
    ...stackNetworkOf(build, place),
    image,
    context: build.context ?? directory,
    secrets,
    location: place.key('context').location,
  };
}
