import { STACK_LABEL } from '../access/grant.ts';
import { CONTINUOUS_BACKUPS } from '../backup/chain.ts';
import { passthroughFeatures } from '../ingress/passthrough.ts';
import { routeSecretNames } from '../ingress/routes.ts';
import { allowedRanges, claimedRoutes } from '../ingress/serving.ts';
import { type ApiObject, sharedStruct, toApiObject } from '../json/api-form.ts';
import { NEWEST_MINOR } from '../json/canonical.ts';
import { always, list, string, struct, time } from '../json/schema.ts';
import { changedAttribute, distinctKeys, type EventAttributes, type Kind } from '../kind.ts';
import { labelFeatures } from '../labels/check.ts';
import { enabledLabels } from '../labels/container.ts';
import { metaFields, versionSchema } from '../meta.ts';
import { nameKey } from '../names.ts';
import { joinsIngress } from '../network/rules.ts';
import { affinityRules, affinityTargetNames } from '../service/affinity.ts';
import { isAutoscaled, scalingAttributes } from '../service/autoscale.ts';
import { specsInUse } from '../service/canary.ts';
import { taskNetworks } from '../service/policies.ts';
import { runAttributes } from '../service/scheduled-job.ts';
import { type Service, unlistedDigestOf } from '../service/service.ts';
import { buildKey, imageReferenceOf, imageRequestOf, originOf, pinDigest, pinOf } from '../spec/image.ts';
import { fixedPorts, portKey } from '../spec/ports.ts';
import {
  endpointSpecSchema,
  type PortConfig,
  portConfigSchema,
  type ServiceSpec,
  serviceSpecSchema,
  type TaskSpec,
} from '../spec/service-spec.ts';
import { backupIntervalOf, hasBackupSchedule } from '../volume/local-volumes.ts';
import { INGRESS } from './task-template.ts';

type ServiceIndex =
  | 'stack'
  | 'secret'
  | 'config'
  | 'network'
  | 'port'
  | 'ingressPort'
  | 'rollbackPort'
  | 'host'
  | 'routeSecret'
  | 'affinityTarget'
  | 'imageRequest'
  | 'buildOrigin'
  | 'build'
  | 'has';

export const serviceKind: Kind<Service, ServiceIndex> = {
  features: (service) => [
    ...labelFeatures(service.Spec.Labels, 'service'),
    ...labelFeatures(enabledLabels(containerOf(service)), 'container'),
    ...(backupIntervalOf(service.Spec) === undefined ? [] : [CONTINUOUS_BACKUPS]),
    ...passthroughFeatures(service.Spec.Labels),
  ],
  nameOf: (service) => service.Spec.Name,
  indexes: {
    stack: ({ Spec }) => Spec.Labels?.[STACK_LABEL],
    // The IDs of the objects that the specs in use reference. A canary cannot change the networks.
    secret: (service) =>
      distinctKeys(containersInUse(service).flatMap(({ Secrets = [] }) => Secrets.map(({ SecretID }) => SecretID))),
    config: (service) =>
      distinctKeys(
        containersInUse(service).flatMap(({ Configs = [], Privileges }) => [
          ...Configs.map(({ ConfigID }) => ConfigID),
          Privileges?.CredentialSpec?.Config,
        ]),
      ),
    network: ({ Spec }) =>
      distinctKeys([
        ...taskNetworks(Spec).map(({ Target }) => Target),
        joinsIngress(Spec, Spec.Labels) ? INGRESS : undefined,
      ]),
    // Requested and allocated ports by `portKey`: in any publish mode, and in ingress mode only.
    port: (service) => distinctKeys(publishedPorts(service).map(portKey)),
    ingressPort: (service) => distinctKeys(publishedPorts(service).filter(isIngress).map(portKey)),
    // The ports that an unfinished update needs if it is rolled back.
    rollbackPort: ({ PreviousSpec, UpdateStatus }) =>
      UpdateStatus?.State === 'updating' || UpdateStatus?.State === 'paused'
        ? distinctKeys(fixedPorts(PreviousSpec?.EndpointSpec?.Ports).map(portKey))
        : undefined,
    // The host names of the HTTP routes.
    host: (service) => distinctKeys(claimedRoutes(service).flatMap(({ Hosts }) => Hosts)),
    // The names that the affinity rules may refer to, by `nameKey`.
    affinityTarget: ({ Spec }) =>
      distinctKeys(affinityRules(Spec).flatMap((rule) => affinityTargetNames(Spec, rule).map(nameKey))),
    // The resolutions of image tags that the current and the previous spec wait for.
    imageRequest: ({ Internal }) => distinctKeys([Internal.Image, Internal.PreviousImage].map(imageRequestOf)),
    // The manager that built or loaded the current image: alone, and with the image's tag by `buildKey`.
    buildOrigin: ({ Internal }) => originOf(Internal.Image)?.NodeID,
    build: ({ Spec, Internal }) => {
      const origin = originOf(Internal.Image);
      return origin && buildKey(origin.NodeID, imageReferenceOf(Spec));
    },
    has: ({ Spec, Internal }) =>
      distinctKeys([
        affinityRules(Spec).length > 0 ? 'affinity' : undefined,
        (Internal.Rebalance ?? Spec.Labels?.['ruche.rebalance']) === undefined ? undefined : 'rebalance',
        (imageRequestOf(Internal.Image) ?? imageRequestOf(Internal.PreviousImage)) && 'imageRequest',
        Spec.Labels?.['ruche.image.watch'] && 'imageWatch',
        Internal.Image?.State === 'pinned' ? Internal.Image.Warning && 'imageWarning' : undefined,
        unlistedDigestOf({ Spec, Internal }) && 'unlistedImage',
        allowedRanges({ Spec, Internal }).length > 0 ? 'allowedRange' : undefined,
        Internal.Run && 'run',
        Internal.RouteTransfer && 'routeTransfer',
        hasBackupSchedule(Spec) ? 'backup' : undefined,
        Internal.Cron && 'schedule',
        isAutoscaled(Spec) ? 'autoscale' : undefined,
      ]),
    // The names of the secrets that contain the certificates of the routes.
    routeSecret: (service) => distinctKeys(routeSecretNames(service.Spec)),
  },
  present: (service, apiMinor) => {
    const Spec = sharedServiceSpec(service.Spec, apiMinor);
    const PreviousSpec = service.PreviousSpec && sharedServiceSpec(service.PreviousSpec, apiMinor);
    return toApiObject(
      serviceApiSchema,
      { ...service, Spec, PreviousSpec, UpdateStatus: updateStatusView(service) },
      apiMinor,
    );
  },
  events: {
    attributes: (before, after) => ({
      ...changedAttribute('image', containerOf(before)?.Image, containerOf(after)?.Image),
      ...pinAttributes(before, after),
      ...changedAttribute('replicas', replicasOf(before), replicasOf(after)),
      // A new spec clears the update status. Swarm does not report that as a state change.
      ...(after.UpdateStatus && changedAttribute('updatestate', before.UpdateStatus?.State, after.UpdateStatus.State)),
      ...changedAttribute('canary', canaryStateOf(before) ?? 'none', canaryStateOf(after) ?? 'none'),
      ...changedAttribute('rebalancestate', before.Internal.Rebalance?.State, after.Internal.Rebalance?.State),
      ...runAttributes(before.Internal.Cron, after.Internal.Cron),
      ...scalingAttributes(before.Internal.Autoscale, after.Internal.Autoscale),
    }),
  },
  countInMetrics: true,
};

const containerOf = (service: Service) => service.Spec.TaskTemplate?.ContainerSpec;
const containersInUse = (service: Service) =>
  specsInUse(service).flatMap(({ TaskTemplate }) => TaskTemplate?.ContainerSpec ?? []);
const canaryStateOf = ({ Internal: { Canary } }: Service) => Canary && (Canary.IsWaiting ? 'waiting' : 'starting');
const replicasOf = (service: Service) => service.Spec.Mode?.Replicated?.Replicas?.toString();
const isIngress = (port: PortConfig) => port.PublishMode !== 'host';

/** After a change of a job, the docker CLI waits for its tasks unless the update is complete. A scheduled job has none yet. */
function updateStatusView({ UpdateStatus, UpdatedAt, Internal }: Service): Service['UpdateStatus'] {
  if (Internal.Cron === undefined) return UpdateStatus;
  return { State: 'completed', StartedAt: UpdatedAt, CompletedAt: UpdatedAt, Message: 'the job runs on its schedule' };
}

/** Reports a tag that has moved, which the attribute `image` does not reveal. */
function pinAttributes(before: Service, after: Service): EventAttributes {
  const [old, current] = [pinOf(before.Internal.Image), pinOf(after.Internal.Image)];
  if (old === undefined || current === undefined || containerOf(before)?.Image !== containerOf(after)?.Image) return {};
  return changedAttribute('imagedigest', pinDigest(old), pinDigest(current));
}

function publishedPorts({ Spec, Endpoint }: Service): readonly PortConfig[] {
  return [...fixedPorts(Spec.EndpointSpec?.Ports), ...fixedPorts(Endpoint?.Ports)];
}

const serviceApiSchema = struct('Service', {
  ...metaFields,
  Spec: always(serviceSpecSchema),
  PreviousSpec: serviceSpecSchema,
  Endpoint: always(
    struct('Endpoint', {
      Spec: always(endpointSpecSchema),
      Ports: list(portConfigSchema),
      VirtualIPs: list(struct('EndpointVirtualIP', { NetworkID: string(), Addr: string() })),
    }),
  ),
  UpdateStatus: struct('UpdateStatus', { State: string(), StartedAt: time(), CompletedAt: time(), Message: string() }),
  JobStatus: struct('JobStatus', { JobIteration: always(versionSchema), LastExecution: time() }),
});

/** Converting the specs is most of the work of listing services, and they rarely change. */
const sharedServiceSpec = sharedStruct(serviceSpecSchema, serviceSpecView);

/** Returns a spec as the newest API version shows it in a service. */
export function presentServiceSpec(spec: ServiceSpec): ApiObject {
  return toApiObject(serviceSpecSchema, serviceSpecView(spec), NEWEST_MINOR);
}

/** Adds the defaults that Swarm fills in when it converts a service spec. */
function serviceSpecView(spec: ServiceSpec): ServiceSpec {
  const task = spec.TaskTemplate ?? {};
  return { ...spec, TaskTemplate: { ...taskSpecView(task), Runtime: task.Runtime ?? 'container' } };
}

/** Adds the defaults that Swarm fills in when it converts a task spec. */
export function taskSpecView(task: TaskSpec): TaskSpec {
  const { ContainerSpec } = task;
  return ContainerSpec === undefined ? task : { ...task, ContainerSpec: { Isolation: 'default', ...ContainerSpec } };
}
