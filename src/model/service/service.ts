import type { NetworkId, ServiceId, TaskId } from '../ids.ts';
import type { InternalMeta, Meta, Timestamp } from '../meta.ts';
import { serviceModeKind } from './policies.ts';
import type { EndpointSpec, PortConfig, ServiceSpec } from './service-spec.ts';

export type UpdateState =
  | 'updating'
  | 'paused'
  | 'completed'
  | 'rollback_started'
  | 'rollback_paused'
  | 'rollback_completed';

export interface UpdateStatus {
  readonly State: UpdateState;
  readonly StartedAt: Timestamp;
  readonly CompletedAt?: Timestamp;
  readonly Message: string;
}

export interface Endpoint {
  readonly Spec?: EndpointSpec;
  readonly Ports?: readonly PortConfig[];
  readonly VirtualIPs?: ReadonlyArray<{ readonly NetworkID: NetworkId; readonly Addr: string }>;
}

/** Credentials that a client sent for pulling this service's image: the value of X-Registry-Auth as sent. */
export interface PullCredentials {
  readonly RegistryAuth: string;
}

export interface ServiceInternal extends InternalMeta {
  /** With the service's id it names the task template: the log index of the spec that brought it. A later one of the same template keeps it. */
  readonly SpecVersion: number;
  /** Where that template had given way to another: the log index of the spec that brought it back. */
  readonly SpecBackAt?: number;
  /** The template that `PreviousSpec` had, for rollback. */
  readonly PreviousSpecVersion?: number;
  readonly Credentials?: PullCredentials;
  readonly PreviousCredentials?: PullCredentials;
  /** How the roll-out of the current spec fares; a new spec begins a new one. */
  readonly Rollout?: Rollout;
}

/** What a roll-out's next leader must know of it: the failure ratio is counted over both. */
export interface Rollout {
  /** `Version.Index` of the service when its spec was accepted. */
  readonly Version: number;
  /** Slots that were to be changed when it began. */
  readonly Slots: number;
  /** Tasks of this roll-out that ended before or within the monitor period. */
  readonly Failed: readonly TaskId[];
}

export interface Service extends Meta {
  readonly ID: ServiceId;
  readonly Spec: ServiceSpec;
  readonly PreviousSpec?: ServiceSpec;
  readonly Endpoint?: Endpoint;
  readonly UpdateStatus?: UpdateStatus;
  /** Of jobs only: their present run, the first is 0. */
  readonly JobStatus?: { readonly JobIteration: { readonly Index: number }; readonly LastExecution?: Timestamp };
  readonly Internal: ServiceInternal;
}

/** Whether a service's tasks run to their end, instead of for ever. */
export function isJob(spec: ServiceSpec): boolean {
  const mode = serviceModeKind(spec);
  return mode === 'replicated-job' || mode === 'global-job';
}

/**
 * A service whose spec was just accepted, with the run of the job that this begins: every accepted spec, whatever it changes, runs a
 * job again. `before` is the service as it was. Others have no run.
 */
export function withNextRun(service: Service, before: Service | undefined, at: Timestamp): Service {
  if (!isJob(service.Spec)) return service;
  const Index = before?.JobStatus === undefined ? 0 : before.JobStatus.JobIteration.Index + 1;
  return { ...service, JobStatus: { JobIteration: { Index }, LastExecution: at } };
}
