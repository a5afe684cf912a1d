import {
  acceptServiceSpec,
  type Placement,
  type PortConfig,
  type ServiceMode,
  type ServiceSpec,
} from '../../../src/model/index.ts';
import type { Wish } from '../plan/request.ts';
import { kindOf, runsNever } from '../world/images.ts';
import { secretsOf } from './secrets.ts';

/** The label that says which request wrote a spec; changing it restarts nothing. */
export const REQUEST_LABEL = 'sim.request';

/** The newest version of the API. */
const API_MINOR = 51;

const NANOSECONDS = 1_000_000;

/** The spec of a wish, brought into the form in which the API stores it. */
export function specOf(name: string, wish: Wish, request: number, force = 0): ServiceSpec {
  const rollout = {
    Parallelism: wish.parallelism,
    Delay: wish.updateDelayMs * NANOSECONDS,
    Monitor: wish.monitorMs * NANOSECONDS,
    Order: wish.order,
  };
  return acceptServiceSpec(
    {
      Name: name,
      Labels: { [REQUEST_LABEL]: String(request), [WISH_LABEL]: JSON.stringify(wish), ...labelsOf(wish) },
      TaskTemplate: {
        ContainerSpec: {
          Image: wish.image,
          StopGracePeriod: wish.graceMs * NANOSECONDS,
          ...healthOf(wish),
          ...secretsOf(wish),
        },
        RestartPolicy: {
          Condition: wish.condition,
          Delay: restartDelayMs(wish) * NANOSECONDS,
          MaxAttempts: wish.maxAttempts,
        },
        Resources: { Reservations: { NanoCPUs: wish.milliCpus * NANOSECONDS, ...genericOf(wish) } },
        Placement: placementOf(wish),
        ForceUpdate: force,
        ...(wish.networks === undefined ? {} : { Networks: wish.networks.map((Target) => ({ Target })) }),
      },
      ...endpointOf(wish),
      Mode: modeOf(wish),
      // Nothing is rolled out in a job, and Swarm refuses one that says how.
      ...(isJobMode(wish) ? {} : { UpdateConfig: { ...rollout, FailureAction: wish.failureAction } }),
      RollbackConfig: { ...rollout, FailureAction: wish.failureAction === 'continue' ? 'continue' : 'pause' },
    },
    API_MINOR,
  );
}

function placementOf({ constraint = '', spread, maxPerNode = 0 }: Wish): Placement {
  return {
    ...(constraint !== '' && { Constraints: [constraint] }),
    ...(spread !== undefined && { Preferences: [{ Spread: { SpreadDescriptor: `node.labels.${spread}` } }] }),
    ...(maxPerNode > 0 && { MaxReplicas: maxPerNode }),
  };
}

function genericOf({ gpus = 0, licences = 0 }: Wish) {
  const wanted = [
    { Kind: 'gpu', Value: gpus },
    { Kind: 'licence', Value: licences },
  ].filter(({ Value }) => Value > 0);
  return wanted.length === 0 ? {} : { GenericResources: wanted.map((one) => ({ DiscreteResourceSpec: one })) };
}

function endpointOf({ ports, hostPorts }: Wish) {
  if (ports === undefined && hostPorts === undefined) return {};
  const onNodes = (hostPorts ?? []).map(
    (PublishedPort): PortConfig => ({ TargetPort: PublishedPort, PublishedPort, PublishMode: 'host' }),
  );
  return { EndpointSpec: { Ports: [...(ports ?? []).map(portOf), ...onNodes] } };
}

function portOf(PublishedPort: number, at: number): PortConfig {
  return { TargetPort: 80 + at, ...(PublishedPort === 0 ? {} : { PublishedPort }), PublishMode: 'ingress' };
}

/** What never starts is given a delay, whichever update came last: without one its failures would fill the run. */
function restartDelayMs({ image, restartDelayMs }: Wish): number {
  const kind = kindOf(image);
  return kind !== undefined && runsNever(kind) ? Math.max(restartDelayMs, 500) : restartDelayMs;
}

function isJobMode({ mode }: Wish): boolean {
  return mode === 'replicated-job' || mode === 'global-job';
}

function modeOf({ mode, replicas, concurrent = 1 }: Wish): ServiceMode {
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

function healthOf({ health }: Wish) {
  if (health === undefined) return {};
  return { Healthcheck: { Test: health === 'own' ? ['CMD', 'check'] : ['NONE'] } };
}

const WISH_LABEL = 'sim.wish';

function labelsOf(wish: Wish): Record<string, string> {
  const { drainOrder, drainTimeoutMs, unreachableMs, updateDeadlineMs } = wish;
  return {
    ...(unreachableMs === undefined ? {} : { 'ruche.unreachable.timeout': `${unreachableMs}ms` }),
    ...(drainOrder === undefined ? {} : { 'ruche.drain.order': drainOrder }),
    ...(drainTimeoutMs === undefined ? {} : { 'ruche.drain.timeout': `${drainTimeoutMs}ms` }),
    ...(updateDeadlineMs === undefined ? {} : { 'ruche.update.deadline': `${updateDeadlineMs}ms` }),
  };
}

/** The wish that a stored spec was made of. */
export function wishOf(spec: ServiceSpec): Wish {
  // Written by `specOf` above.
  return JSON.parse(spec.Labels?.[WISH_LABEL] ?? '{}') as Wish;
}

export function requestOf(spec: ServiceSpec | undefined): string {
  return spec?.Labels?.[REQUEST_LABEL] ?? 'none';
}
