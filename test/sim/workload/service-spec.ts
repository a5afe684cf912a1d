import {
  acceptServiceSpec,
  type Placement,
  type PortConfig,
  type ServiceMode,
  type ServiceSpec,
} from '../../../src/model/index.ts';
import type { ServiceParams } from '../plan/request.ts';
import { imageKindOf, neverStarts } from '../world/images.ts';
import { AUTOSCALED_MEMORY_BYTES } from '../world/leader-jobs.ts';
import { secretsOf } from './secrets.ts';

/** Label that records which request wrote a spec. Changing it does not restart tasks. */
export const REQUEST_LABEL = 'sim.request';

/** The latest supported API minor version. */
const API_MINOR = 51;

const NANOS_PER_MILLI = 1_000_000;

/** Builds a service spec from the parameters and normalizes it as the API does. */
export function buildSpec(name: string, params: ServiceParams, request: number, force = 0): ServiceSpec {
  const rollout = {
    Parallelism: params.parallelism,
    Delay: params.updateDelayMs * NANOS_PER_MILLI,
    Monitor: params.monitorMs * NANOS_PER_MILLI,
    Order: params.order,
  };
  return acceptServiceSpec(
    {
      Name: name,
      Labels: { [REQUEST_LABEL]: String(request), [PARAMS_LABEL]: JSON.stringify(params), ...labelsOf(params) },
      TaskTemplate: {
        ContainerSpec: {
          Image: params.image,
          StopGracePeriod: params.graceMs * NANOS_PER_MILLI,
          ...healthOf(params),
          ...(params.probe && {
            Labels: {
              'ruche.probe.readiness': 'tcp://:80',
              'ruche.probe.readiness.interval': '1s',
              ...(params.maxUnavailable && { 'ruche.probe.readiness.start-period': '20s' }),
              ...(params.primary && { 'ruche.probe.primary': 'tcp://:80' }),
            },
          }),
          ...secretsOf(params),
          ...(params.volume && { Mounts: [{ Type: 'volume', Source: `${name}-{{.Task.Slot}}`, Target: '/data' }] }),
          ...(params.networkVolume && { Mounts: [nfsMount(name)] }),
        },
        RestartPolicy: {
          Condition: params.condition,
          Delay: restartDelayMs(params) * NANOS_PER_MILLI,
          MaxAttempts: params.maxAttempts,
        },
        Resources: {
          Reservations: { NanoCPUs: params.milliCpus * NANOS_PER_MILLI, ...genericResources(params) },
          ...(params.autoscale && { Limits: { MemoryBytes: AUTOSCALED_MEMORY_BYTES } }),
        },
        Placement: placementOf(params),
        ForceUpdate: force,
        ...(params.networks === undefined ? {} : { Networks: params.networks.map((Target) => ({ Target })) }),
      },
      ...endpointOf(params),
      Mode: modeOf(params),
      // Jobs have no rolling updates, and Swarm rejects a job that has an update config.
      ...(isJobMode(params) ? {} : { UpdateConfig: { ...rollout, FailureAction: params.failureAction } }),
      RollbackConfig: { ...rollout, FailureAction: params.failureAction === 'continue' ? 'continue' : 'pause' },
    },
    API_MINOR,
  );
}

function nfsMount(Source: string) {
  const Options = { type: 'nfs', device: `:/${Source}` };
  return { Type: 'volume', Source, Target: '/data', VolumeOptions: { DriverConfig: { Options } } } as const;
}

function placementOf({ constraint = '', spread, maxPerNode = 0 }: ServiceParams): Placement {
  return {
    ...(constraint !== '' && { Constraints: [constraint] }),
    ...(spread !== undefined && { Preferences: [{ Spread: { SpreadDescriptor: `node.labels.${spread}` } }] }),
    ...(maxPerNode > 0 && { MaxReplicas: maxPerNode }),
  };
}

function genericResources({ gpus = 0, licenses = 0 }: ServiceParams) {
  const requested = [
    { Kind: 'gpu', Value: gpus },
    { Kind: 'license', Value: licenses },
  ].filter(({ Value }) => Value > 0);
  return requested.length === 0
    ? {}
    : { GenericResources: requested.map((resource) => ({ DiscreteResourceSpec: resource })) };
}

function endpointOf({ ports, hostPorts }: ServiceParams) {
  if (ports === undefined && hostPorts === undefined) return {};
  const hostModePorts = (hostPorts ?? []).map(
    (PublishedPort): PortConfig => ({ TargetPort: PublishedPort, PublishedPort, PublishMode: 'host' }),
  );
  return { EndpointSpec: { Ports: [...(ports ?? []).map(ingressPort), ...hostModePorts] } };
}

function ingressPort(PublishedPort: number, index: number): PortConfig {
  return { TargetPort: 80 + index, ...(PublishedPort === 0 ? {} : { PublishedPort }), PublishMode: 'ingress' };
}

/** Enforces a minimum restart delay for images that never start. Without it, their failures would dominate the run. */
function restartDelayMs({ image, restartDelayMs }: ServiceParams): number {
  const kind = imageKindOf(image);
  return kind !== undefined && neverStarts(kind) ? Math.max(restartDelayMs, 500) : restartDelayMs;
}

function isJobMode({ mode }: ServiceParams): boolean {
  return mode === 'replicated-job' || mode === 'global-job';
}

function modeOf({ mode, replicas, concurrent = 1 }: ServiceParams): ServiceMode {
  switch (mode) {
    case 'global':
      return { Global: {} };
    case 'global-job':
      return { GlobalJob: {} };
    case 'replicated-job':
      return { ReplicatedJob: { TotalCompletions: replicas, MaxConcurrent: concurrent } };
    default:
      return { Replicated: { Replicas: replicas } };
  }
}

function healthOf({ health }: ServiceParams) {
  if (health === undefined) return {};
  return { Healthcheck: { Test: health === 'cmd' ? ['CMD', 'check'] : ['NONE'] } };
}

const PARAMS_LABEL = 'sim.args';

function labelsOf(params: ServiceParams): Record<string, string> {
  const { drainOrder, drainTimeoutMs, unreachableMs, updateDeadlineMs, volume, canary = 0, promoteMs } = params;
  return {
    ...(params.together !== undefined && { 'ruche.placement.with': params.together }),
    ...(params.apart !== undefined && { 'ruche.placement.apart': params.apart }),
    ...(params.schedule && { 'ruche.cron.schedule': '*/20 * * * * *', 'ruche.cron.concurrency': params.schedule }),
    ...(params.autoscale && {
      'ruche.autoscale.max': '6',
      'ruche.autoscale.memory': '50',
      'ruche.autoscale.window': '20s',
    }),
    ...(params.maxUnavailable && { 'ruche.max-unavailable': String(params.maxUnavailable) }),
    ...(params.oneThenAll && { 'ruche.update.strategy': 'one-then-all' }),
    ...(params.exclusive && { 'ruche.unreachable.action': 'stop' }),
    ...(canary > 0 && { 'ruche.update.canary': String(canary) }),
    ...(canary > 0 && promoteMs !== undefined && { 'ruche.update.promote': `${promoteMs}ms` }),
    ...(volume === undefined ? {} : { 'ruche.volume.affinity': volume }),
    ...(unreachableMs === undefined ? {} : { 'ruche.unreachable.timeout': `${unreachableMs}ms` }),
    ...(drainOrder === undefined ? {} : { 'ruche.drain.order': drainOrder }),
    ...(drainTimeoutMs === undefined ? {} : { 'ruche.drain.timeout': `${drainTimeoutMs}ms` }),
    ...(updateDeadlineMs === undefined ? {} : { 'ruche.update.deadline': `${updateDeadlineMs}ms` }),
  };
}

/** Returns the parameters that a stored spec was built from. */
export function paramsOf(spec: ServiceSpec): ServiceParams {
  // `buildSpec` wrote this label.
  return JSON.parse(spec.Labels?.[PARAMS_LABEL] ?? '{}') as ServiceParams;
}

export function requestLabel(spec: ServiceSpec | undefined): string {
  return spec?.Labels?.[REQUEST_LABEL] ?? 'none';
}
